package api

import (
	"go/ast"
	"go/build"
	"go/doc"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/redlatch/redlatch/internal/testkit/testenv"
	"github.com/redlatch/redlatch/internal/testkit/want"
)

const (
	repository = "../.."
	module     = "github.com/redlatch/redlatch"
)

// These match folders.
var (
	notLibrary  = regexp.MustCompile(`^(tests|examples|cmd)$`)
	notPublic   = regexp.MustCompile(`(^|/)internal(/|$)`)
	otherModule = regexp.MustCompile(`^(adapters|conformance/redistest|contrib|redlatchtest)(/|$)`)
)

// These match declarations, and follow what the doc comments promise.
var (
	engineHook      = regexp.MustCompile(`\b(LeaseBackend|JoinLeases|MutexSpec)\b`)
	stableEngine    = regexp.MustCompile(`^(func (New|\(\*Engine\) (Shutdown|Close))\(|type Engine )`)
	stableRedistest = regexp.MustCompile(`^func (Start|StartCluster|StartSentinel|Addrs)\(|` +
		`^func (\(\*Server\) Addr|\(\*Sentinel\) (Addrs|Name))\(|^type (Config struct, )?Image `)
)

func TestExportedAPIIsUnchanged(t *testing.T) {
	stable, usedByTests := findPackages(t)

	var lines []string
	for _, dir := range stable {
		for _, declaration := range exportedIn(t, dir) {
			if isStable(dir, declaration) {
				lines = append(lines, path.Join("redlatch", dir)+": "+declaration)
			}
		}
	}
	for _, dir := range usedByTests {
		if !slices.Contains(stable, dir) {
			lines = append(lines, path.Join("redlatch", dir)+": exists")
		}
	}
	want.Golden(t, "testdata/api.txt", lines)
}

func isStable(dir, declaration string) bool {
	switch dir {
	case "core/engine":
		return stableEngine.MatchString(declaration)
	case "conformance/redistest":
		return stableRedistest.MatchString(declaration)
	default:
		return !engineHook.MatchString(declaration)
	}
}

// findPackages returns the folders of the public packages, and of all those that another library module imports from
// the root. That module must still compile for a user who upgrades only the root. The packages that its tests import
// must still exist, because the user's go mod tidy looks for them. The command is exempt, since go install builds it
// with its own version of the root.
func findPackages(t *testing.T) (stable, usedByTests []string) {
	err := fs.WalkDir(testenv.VisibleFiles(repository), ".", func(dir string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() {
			return err
		}
		if notLibrary.MatchString(dir) {
			return fs.SkipDir
		}

		if !notPublic.MatchString(dir) {
			stable = append(stable, dir)
		}
		if otherModule.MatchString(dir) {
			pkg := readPackage(t, dir)
			stable = append(stable, foldersInRoot(pkg.Imports)...)
			usedByTests = slices.Concat(usedByTests, foldersInRoot(pkg.TestImports), foldersInRoot(pkg.XTestImports))
		}
		return nil
	})
	want.NoError(t, err)

	slices.Sort(stable)
	slices.Sort(usedByTests)
	return slices.Compact(stable), slices.Compact(usedByTests)
}

func foldersInRoot(importPaths []string) (dirs []string) {
	for _, importPath := range importPaths {
		imported, isOurs := strings.CutPrefix(importPath, module+"/")
		if isOurs && !otherModule.MatchString(imported) {
			dirs = append(dirs, imported)
		}
	}
	return dirs
}

// readPackage describes the package in dir as it is on Linux. It may have no files.
func readPackage(t *testing.T, dir string) *build.Package {
	linux := build.Default
	linux.GOOS = "linux"
	pkg, err := linux.ImportDir(filepath.Join(repository, dir), 0)
	if len(pkg.GoFiles) > 0 {
		want.NoError(t, err)
	}
	return pkg
}

// exportedIn returns one line for each exported name of the package in dir.
func exportedIn(t *testing.T, dir string) (lines []string) {
	sources := readPackage(t, dir)
	if len(sources.GoFiles) == 0 || sources.IsCommand() {
		return nil
	}

	positions := token.NewFileSet()
	var files []*ast.File
	for _, name := range sources.GoFiles {
		file, err := parser.ParseFile(positions, filepath.Join(sources.Dir, name), nil, 0)
		want.NoError(t, err)
		files = append(files, file)
	}
	pkg, err := doc.NewFromFiles(positions, files, dir) // which drops what is not exported
	want.NoError(t, err)

	lines = slices.Concat(describeValues(pkg.Consts, pkg.Vars), describeFuncs(pkg.Funcs))
	for _, typ := range pkg.Types {
		lines = slices.Concat(lines, describeType(typ.Decl.Specs[0].(*ast.TypeSpec)),
			describeValues(typ.Consts, typ.Vars), describeFuncs(typ.Funcs), describeFuncs(typ.Methods))
	}
	return lines
}

func describeValues(constants, variables []*doc.Value) (lines []string) {
	for _, group := range slices.Concat(constants, variables) {
		for _, spec := range group.Decl.Specs {
			spec := spec.(*ast.ValueSpec)
			for i, name := range spec.Names {
				line := group.Decl.Tok.String() + " " + name.Name
				if spec.Type != nil {
					line += " " + types.ExprString(spec.Type)
				}
				if group.Decl.Tok == token.CONST && i < len(spec.Values) {
					line += " = " + types.ExprString(spec.Values[i])
				}
				lines = append(lines, line)
			}
		}
	}
	return lines
}

func describeFuncs(funcs []*doc.Func) (lines []string) {
	for _, f := range funcs {
		name := f.Name
		if f.Recv != "" {
			name = "(" + f.Recv + ") " + name
		}
		lines = append(lines, "func "+name+strings.TrimPrefix(types.ExprString(f.Decl.Type), "func"))
	}
	return lines
}

func describeType(spec *ast.TypeSpec) []string {
	prefix := "type " + spec.Name.Name
	switch typ := spec.Type.(type) {
	case *ast.StructType:
		return describeMembers(prefix+" struct", typ.Fields)
	case *ast.InterfaceType:
		return describeMembers(prefix+" interface", typ.Methods)
	}
	if spec.Assign.IsValid() {
		prefix += " ="
	}
	return []string{prefix + " " + types.ExprString(spec.Type)}
}

func describeMembers(prefix string, members *ast.FieldList) []string {
	lines := []string{prefix}
	for _, member := range members.List {
		if len(member.Names) == 0 {
			lines = append(lines, prefix+", embeds "+types.ExprString(member.Type))
		}
		for _, name := range member.Names {
			lines = append(lines, prefix+", "+name.Name+" "+types.ExprString(member.Type))
		}
	}
	return lines
}
