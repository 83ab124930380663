package redistest

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
)

// An Image names a server and its version.
//
// When servers run in containers, each constant names a local image: Redis70 is redlatch/redis:7.0, and
// so on. If that image is missing, it is built from Debian packages, which needs apt. On a system without
// apt, pull an official image and tag it with that name. Any other Image is the name of a local image whose
// entrypoint accepts server flags. This package never pulls images.
//
// A server that is installed or already running is used for an Image only if it has that name and version.
type Image string

// The servers on which redlatch is tested.
const (
	Redis70  Image = "redis-7.0"
	Redis80  Image = "redis-8.0"
	Valkey81 Image = "valkey-8.1"

	// These come from a Debian release that is being retired and from one that is still changing, so
	// building them may stop working. [Images] omits them.
	Redis60 Image = "redis-6.0"
	Valkey9 Image = "valkey-9"
)

var stableImages = []Image{Redis70, Redis80, Valkey81}

// debianSuites has the Debian release from which each image is built.
var debianSuites = map[Image]string{
	Redis60:  "bullseye",
	Redis70:  "bookworm",
	Redis80:  "trixie",
	Valkey81: "trixie",
	Valkey9:  "testing",
}

func defaultImage() Image { return Image(os.Getenv("REDLATCH_IMAGE")) }

// tag returns the image's name in the container engine.
func (i Image) tag() string {
	if debianSuites[i] == "" {
		return string(i)
	}
	return "redlatch/" + strings.Replace(string(i), "-", ":", 1)
}

// matches reports whether the image's name covers the given version, as "redis-7.0" covers "redis 7.0.15".
func (i Image) matches(version string) bool {
	return strings.HasPrefix(version+".", strings.Replace(string(i), "-", " ", 1)+".")
}

// isRedis6 reports whether a server's version or an image's tag names Redis 6.
var isRedis6 = regexp.MustCompile(`redis[ :]6\b`).MatchString

// PrepareImages builds those of the given images that the container engine lacks. The default is
// [Redis70], [Redis80] and [Valkey81]. Images are also built on first use, but that takes several
// seconds of some test's time.
func PrepareImages(ctx context.Context, images ...Image) error {
	if len(images) == 0 {
		images = stableImages
	}
	for _, image := range images {
		// Checking that containers can run the image builds it if it is missing.
		if _, err := chooseKind(ctx, Containers, request{count: 1, image: image}); err != nil {
			return err
		}
	}
	return nil
}

//go:embed images.sh
var buildScript string

func buildImage(ctx context.Context, image Image) error {
	suite := debianSuites[image]
	if suite == "" {
		return fmt.Errorf("there is no local image %s", image)
	}
	server, _, _ := strings.Cut(string(image), "-")

	cmd := exec.CommandContext(ctx, "sh", "-c", buildScript, "images.sh", image.tag(), suite, server)
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("there is no local image %s, and building it failed (%v):\n%s", image.tag(), err.Error(), output)
	}
	return nil
}

func engineCommand() string { return cmp.Or(os.Getenv("REDLATCH_ENGINE"), "docker") }
