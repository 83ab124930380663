package engine

import (
	"cmp"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/keys"
)

const maxLabelLength = 300 // the longest host name and a process ID

// withDefaults returns the options with their defaults filled in, or an error if any is out of range.
// It leaves the fields that belong to timing alone, and clones the strings, whose memory the caller may reuse.
func withDefaults(o core.Options) (core.Options, error) {
	o.Timeout = cmp.Or(o.Timeout, defaultTimeout)
	o.MaxPollInterval = cmp.Or(o.MaxPollInterval, max(800*time.Millisecond, o.MinPollInterval))
	o.MinPollInterval = cmp.Or(o.MinPollInterval, min(10*time.Millisecond, o.MaxPollInterval))
	o.TokenRetention = cmp.Or(o.TokenRetention, 5*time.Second)
	o.Label = cmp.Or(strings.Clone(o.Label), defaultLabel())
	o.KeyPrefix = strings.Clone(o.KeyPrefix)

	err := cmp.Or(
		checkRange("Options.Timeout", o.Timeout, 10*time.Millisecond, maxDuration),
		checkRange("Options.MaxPollInterval", o.MaxPollInterval, minInterval, maxDuration),
		checkRange("Options.MinPollInterval", o.MinPollInterval, time.Nanosecond, o.MaxPollInterval),
		checkRange("Options.TokenRetention", o.TokenRetention, 2*time.Second, maxDuration),
		checkLabel(o.Label),
		checkKeyPrefix(o.KeyPrefix),
	)
	if err == nil && o.RestartGuard != 0 {
		err = checkRange("Options.RestartGuard", o.RestartGuard, 7*time.Second, maxDuration)
	}
	if err == nil && o.MinReplicas < 0 {
		err = invalidf("Options.MinReplicas is %d; it must not be negative", o.MinReplicas)
	}
	return o, err
}

func checkKeyPrefix(prefix string) error {
	if keys.IsReserved(prefix) {
		return invalidf("Options.KeyPrefix is %q; it must not contain %q, which marks redlatch's own keys",
			prefix, keys.Marker)
	}

	// With a stray character, this process would silently get locks of its own.
	isStray := func(r rune) bool { return unicode.In(r, unicode.White_Space, unicode.Quotation_Mark, unicode.Cf) }
	if strings.TrimFunc(prefix, isStray) != prefix {
		return invalidf("Options.KeyPrefix is %q; it must not start or end with white space, an invisible character "+
			"or a quote, which a settings file may have left there", prefix)
	}

	// A crontab or an environment file leaves a comment in the value before it. NUL is a deliberate separator.
	isTypo := func(r rune) bool { return r != 0 && unicode.IsControl(r) }
	if strings.Contains(prefix, " #") || strings.ContainsFunc(prefix, isTypo) {
		return invalidf("Options.KeyPrefix is %q; it must not contain a comment or a control character", prefix)
	}
	return nil
}

func checkLabel(label string) error {
	isUnprintable := func(r rune) bool { return !unicode.IsPrint(r) }
	switch {
	case len(label) > maxLabelLength:
		return invalidf("Options.Label has %d bytes; it may have at most %d", len(label), maxLabelLength)
	case !utf8.ValidString(label) || strings.ContainsFunc(label, isUnprintable):
		return invalidf("Options.Label is %q; it may contain only printable characters", label)
	}
	return nil
}

var defaultLabel = sync.OnceValue(func() string {
	host, _ := os.Hostname() // without a host name, the process ID is still useful
	host = strings.Map(func(r rune) rune {
		if r <= ' ' || r >= unicode.MaxASCII {
			return '_'
		}
		return r
	}, host)
	return host + "/" + strconv.Itoa(os.Getpid())
})
