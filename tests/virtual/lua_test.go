package virtual_test

// These tests run the scripts in the versions of Lua that other servers embed.

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"strings"
	"testing"

	"github.com/redlatch/redlatch/internal/testkit/testenv"
	"github.com/redlatch/redlatch/tests/interpreter"
)

var luaProgram = flag.String("lua", "", "run the scripts in this `program`, such as lua5.4 or luajit")

// lua runs the scripts of every node. It is nil without the flag -lua.
var lua *interpreter.Interpreter

// repeatsOnSeveralNodes is false in another version of Lua, which is slow to call. A script sees only its own node.
func repeatsOnSeveralNodes() bool { return lua == nil }

var repository = testenv.VisibleFiles("../..")

func TestMain(m *testing.M) {
	flag.Parse()
	if *luaProgram == "" {
		os.Exit(m.Run())
	}
	if err := runInInterpreter(m); err != nil {
		fmt.Fprintf(os.Stderr, "FAIL in %s: %v\n", *luaProgram, err)
		os.Exit(1)
	}
}

func runInInterpreter(m *testing.M) (err error) {
	if lua, err = interpreter.Start(*luaProgram); err != nil {
		return err
	}
	if m.Run() != 0 {
		err = errors.New("tests have failed")
	} else if flag.Lookup("test.run").Value.String() == "" {
		err = checkEveryFileHasRun()
	}
	return errors.Join(err, lua.Close())
}

func checkEveryFileHasRun() error {
	return fs.WalkDir(repository, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || path.Ext(name) != ".lua" || strings.HasPrefix(name, "tests/") {
			return err
		}
		source, err := fs.ReadFile(repository, name)
		if err == nil && !lua.HasRun(string(source)) {
			return fmt.Errorf("no test has run %s", name)
		}
		return err
	})
}

// This repeats the package's short tests, in a process that has the flag -lua.
func TestScriptsRunInOtherVersionsOfLua(t *testing.T) {
	if testing.Short() || lua != nil {
		t.Skip("skipping the other versions of Lua")
	}
	for _, program := range []string{"lua5.4", "luajit"} {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			if _, err := exec.LookPath(program); err != nil && os.Getenv("CI") == "" {
				t.Skip(err)
			}
			cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.short", "-test.cpu=1", "-lua", program)
			if output, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("go test ./virtual -short -lua %s: %v\n%s", program, err, output)
			}
		})
	}
}

// The command "redlatch doctor" has the only script that is not part of the library.
func TestScriptOfTheDoctorFindsNoFailure(t *testing.T) {
	run(t, 1, func(w *world) {
		source, err := fs.ReadFile(repository, "cmd/redlatch/internal/doctor/commands.lua")
		w.mustSucceed(err)

		n := w.nodes[0]
		reply := n.do("EVAL", string(source), "3", "string", "hash", "set", "channel")
		wantEqual(w, "the reply", fmt.Sprint(reply), fmt.Sprint([]any{n.Clock.Now().UnixMicro(), []any{}}))
	})
}
