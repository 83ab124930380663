//go:build unix && !linux

package guardian

import "syscall"

// These systems have no portable way to find a process that has left the command's process group.
const canListDescendants = false

func becomeSubreaper() {}

func commandAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{} }

// descendants returns the command's process group, as the negative ID that kill accepts, unless the group is
// empty. commandPID is 0 if it is unknown.
func descendants(commandPID int) []process {
	if commandPID == 0 || !ProcessExists(-commandPID) {
		return nil
	}
	return []process{{-commandPID, commandPID, "process group"}}
}
