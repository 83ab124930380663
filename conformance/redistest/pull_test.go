package redistest

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redlatch/redlatch/internal/testkit/want"
)

func TestMissingImageIsPulled(t *testing.T) {
	t.Parallel()
	needKind(t, containerKind)
	want := Start(t, 1, &Config{Kind: containerKind, Image: Redis80})[0]

	image := startRegistry(t) + "/any/name:1"
	cfg := &Config{Kind: Containers, Image: Image(image)}
	if _, err := Open(t.Context(), 1, cfg); err == nil || !strings.Contains(err.Error(), image) {
		t.Fatalf("Open before the image was pushed = %v; want an error that names it", err)
	}

	imageID := docker(t, "inspect", "--format", "{{.Image}}", want.instance.(*container).name)
	docker(t, "tag", imageID, image)
	t.Cleanup(func() { _ = exec.Command("docker", "rmi", image).Run() })
	docker(t, "push", image)
	docker(t, "rmi", image)

	for _, s := range Start(t, 3, cfg) {
		if s.Version() != want.Version() {
			t.Errorf("the pulled image runs %s; want %s", s.Version(), want.Version())
		}
	}
}

// testcontainers-go reads its settings only once, so this test runs another in a new process.
func TestDebianImagesIgnoreTheMirror(t *testing.T) {
	t.Parallel()
	if containerKind != Debian {
		t.Skip("the images are pulled, not built")
	}
	needKind(t, Debian)

	test := exec.Command(os.Args[0], "-test.run=^TestArgsReachTheServer$/^debian$")
	test.Env = append(os.Environ(), "TESTCONTAINERS_HUB_IMAGE_NAME_PREFIX=127.0.0.1:1")
	if output, err := test.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, output)
	}
}

// startRegistry starts an empty image registry on a loopback port, and returns its address.
func startRegistry(t *testing.T) string {
	if _, err := exec.LookPath("docker-registry"); err != nil {
		Skipf(t, "docker-registry is not installed")
	}
	port, release, err := reservePort(false)
	want.NoError(t, err)
	t.Cleanup(release)

	addr, dir := loopbackAddr(port), t.TempDir()
	configFile := filepath.Join(dir, "config.yml")
	config := fmt.Sprintf("version: 0.1\nhttp: {addr: %q}\nstorage: {filesystem: {rootdirectory: %q}}\n", addr, dir)
	want.NoError(t, os.WriteFile(configFile, []byte(config), 0o600))

	registry := exec.CommandContext(t.Context(), "docker-registry", "serve", configFile)
	want.NoError(t, registry.Start())
	t.Cleanup(func() { _ = registry.Wait() })

	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	eventually(t, func() error {
		response, err := client.Get("http://" + addr + "/v2/")
		if err != nil {
			return err
		}
		return response.Body.Close()
	})
	return addr
}

func docker(t *testing.T, args ...string) string {
	t.Helper()
	output, err := exec.Command("docker", args...).CombinedOutput()
	if err != nil {
		t.Fatalf("docker %s: %v\n%s", strings.Join(args, " "), err, output)
	}
	return strings.TrimSpace(string(output))
}
