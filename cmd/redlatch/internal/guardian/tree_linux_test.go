package guardian

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"testing"
)

func TestBothSearchesFindGrandchildInAnotherSession(t *testing.T) {
	child := exec.Command("sh", "-c", `setsid sh -c 'echo $$; exec sleep 60' & wait`)
	output, err := child.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	defer child.Wait()
	var grandchild int
	if _, err := fmt.Fscan(output, &grandchild); err != nil {
		t.Fatal(err)
	}
	defer syscall.Kill(grandchild, syscall.SIGKILL)

	for name, found := range map[string][]process{
		"the default search": descendants(child.Process.Pid),
		"the full scan":      descendantsOf(os.Getpid(), scanAllProcesses()),
	} {
		var pids []int
		for _, p := range found {
			pids = append(pids, p.pid)
		}
		if want := []int{child.Process.Pid, grandchild}; !slices.Equal(pids, want) || found[1].group != grandchild {
			t.Errorf("%s found %+v, want the processes %v", name, found, want)
		}
	}
}
