//go:build unix && !linux

package guardian

import "syscall"

// These systems have no portable way to find a process that has left the command's process group.
const canListDescendants = false

// becomeSubreaper does nothing, because there is no portable way to adopt orphaned descendants.
func becomeSubreaper() {}

// commandAttributes sets nothing, so unlike on Linux the command survives if the guardian is killed.
func commandAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{} }

// descendants returns one entry for the command's whole process group. Its pid is negative, which is how kill
// addresses a group. It returns nil if the group is empty, or if commandPID is 0, which means unknown.
func descendants(commandPID int) []process {
	if commandPID == 0 || !ProcessExists(-commandPID) {
		return nil
	}
	return []process{{pid: -commandPID, group: commandPID, name: "process group"}}
}
