package redistest

import (
	"os"
	"path"
	"strings"
)

// An Image names a container image, such as "redis:7.4-alpine" or "registry.example.com/valkey:9". Any image
// works if it takes the server's flags as its arguments, as the official ones do. To use a mirror of Docker Hub,
// set TESTCONTAINERS_HUB_IMAGE_NAME_PREFIX.
//
// [Process] accepts an Image only if the installed server has that name and version.
type Image string

// The official images of the servers on which redlatch is tested.
const (
	Redis60  Image = "redis:6.0"
	Redis70  Image = "redis:7.0"
	Redis80  Image = "redis:8.0"
	Valkey81 Image = "valkey/valkey:8.1"
	Valkey9  Image = "valkey/valkey:9"
)

// stableImages can always be built from Debian's packages. The others come from a release that is being
// retired and from one that is still changing.
var stableImages = []Image{Redis70, Redis80, Valkey81}

func defaultImage() Image { return Image(os.Getenv("REDLATCH_IMAGE")) }

// split returns the server's name and version, such as "valkey" and "8.1".
func (i Image) split() (server, version string) {
	server, version, _ = strings.Cut(path.Base(string(i)), ":")
	return server, version
}

// matches reports whether the image's name covers a server, as "redis:7.0" covers "redis 7.0.15".
func (i Image) matches(serverVersion string) bool {
	server, version := i.split()
	return strings.HasPrefix(serverVersion+".", server+" "+version+".")
}
