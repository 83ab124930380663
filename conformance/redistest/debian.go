package redistest

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"maps"
	"os/exec"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/client"
)

// debianBackend runs containers from images that it builds from Debian's packages.
type debianBackend struct{ containerBackend }

// debianSuites has the Debian release that packages each image's server.
var debianSuites = map[Image]string{
	Redis60:  "bullseye",
	Redis70:  "bookworm",
	Redis80:  "trixie",
	Valkey81: "trixie",
	Valkey9:  "testing",
}

// debianImage names the image that stands in for an official one. With a loopback address as its registry, the
// engine cannot look for it on another machine. testcontainers-go would take "localhost" for a user of Docker Hub,
// and put TESTCONTAINERS_HUB_IMAGE_NAME_PREFIX in front of it.
func debianImage(official Image) Image { return "127.0.0.1/redlatch/" + cmp.Or(official, Redis80) }

//go:embed images.sh
var buildScript string

// check also builds the image if it is missing, which takes several seconds.
func (b debianBackend) check(ctx context.Context, req request) error {
	official := cmp.Or(req.image, Redis80)
	suite, ok := debianSuites[official]
	if !ok {
		return fmt.Errorf("cannot build %s, only %v\nTo pull it instead, set REDLATCH_SERVERS=containers",
			official, slices.Sorted(maps.Keys(debianSuites)))
	}
	if err := b.containerBackend.check(ctx, req); err != nil {
		return err
	}

	name := string(debianImage(official))
	err := withDocker(ctx, func(docker *client.Client) error {
		_, err := docker.ImageInspect(ctx, name)
		return err
	})
	if !errdefs.IsNotFound(err) {
		return err
	}

	server, _ := official.split()
	build := exec.CommandContext(ctx, "sh", "-c", buildScript, "images.sh", name, suite, server)
	if output, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("building %s: %v\n%sTo pull it instead, set REDLATCH_SERVERS=containers",
			name, err.Error(), output)
	}
	return nil
}

func (b debianBackend) start(ctx context.Context, spec spec) (instance, error) {
	spec.Image = debianImage(spec.Image)
	return b.containerBackend.start(ctx, spec)
}
