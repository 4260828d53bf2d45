package client

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A target is what Config.URL says. One table of cases tests all clients.
type target struct {
	addrs     []string
	isMemory  bool
	token     string
	timeout   time.Duration
	keyPrefix string
}

var (
	addressStarts = map[string]string{"stint": "", "http": "", "stints": "https://", "https": "https://", "memory": ""}
	// urlParts matches any text. Package url knows no list of hosts, and its errors quote the URL.
	urlParts       = regexp.MustCompile(`(?s)^(?:([^:/]*)://)?(?:([^?]*)@)?([^?]*?)/?(?:\?(.*))?$`)
	hostAndPort    = regexp.MustCompile(`^(?:\[[^\]]+\]|[^\s:#\[\]]+):(\d{1,5})$`)
	onlyHost       = regexp.MustCompile(`^(?:\[[^\]]+\]|[\w.-]+)$`)
	validKeyPrefix = regexp.MustCompile(`^[\w.:/-]{0,32}$`)
	escapedByte    = regexp.MustCompile(`%[[:xdigit:]]{2}`)
)

// defaultPort applies only with our own schemes, because http:// implies another.
const defaultPort = "7070"

// applyURL fills the fields that the URL has, unless they are set.
func (cfg *Config) applyURL() (target, error) {
	if cfg.URL == "" {
		return target{}, nil
	}
	if len(cfg.Addrs) > 0 {
		return target{}, errors.New("set either URL or Addrs")
	}
	t, err := parseURL(cfg.URL)
	if err != nil {
		return t, fmt.Errorf("invalid URL: %w", err)
	}
	cfg.Addrs = t.addrs
	cfg.Token = cmp.Or(cfg.Token, t.token)
	cfg.Timeout = cmp.Or(cfg.Timeout, t.timeout)
	return t, nil
}

// parseURL quotes nothing in its errors, because any part of a malformed URL may be a token.
func parseURL(text string) (t target, err error) {
	parts := urlParts.FindStringSubmatch(strings.TrimSpace(text))
	scheme, credentials, location := strings.ToLower(cmp.Or(parts[1], "stint")), parts[2], parts[3]
	if _, isKnown := addressStarts[scheme]; !isKnown {
		return t, errors.New("its scheme must be stint://, stints:// for TLS, or memory://")
	}
	if err := t.readQuery(parts[4]); err != nil {
		return t, err
	}
	if t.isMemory = scheme == "memory"; t.isMemory {
		if location != "" || credentials != "" {
			return t, errors.New("memory:// takes no address")
		}
		return t, nil
	}
	if strings.Contains(credentials, "://") {
		return t, errors.New("it has one scheme and one token, before the first address")
	}
	credentials = strings.TrimPrefix(credentials, ":") // a URL for Redis has the colon
	t.token = escapedByte.ReplaceAllStringFunc(credentials, func(escaped string) string {
		plain, _ := url.PathUnescape(escaped)
		return plain
	})
	if !isHeaderSafe(t.token) {
		return t, errors.New("its token must be printable ASCII")
	}
	hasDefaultPort := parts[1] != "" && strings.HasPrefix(scheme, "stint")
	t.addrs, err = addressesIn(scheme, location, hasDefaultPort)
	return t, err
}

func (t *target) readQuery(query string) error {
	errUnknown := errors.New("its query takes only key_prefix and timeout")
	options, err := url.ParseQuery(query)
	if err != nil {
		return errUnknown
	}
	for name, values := range options {
		switch value := values[len(values)-1]; name {
		case "key_prefix":
			if !validKeyPrefix.MatchString(value) {
				return errors.New("key_prefix must have up to 32 letters, digits and _.:/-")
			}
			t.keyPrefix = value
		case "timeout":
			seconds, _ := strconv.ParseFloat(value, 64)
			if isValid := seconds > 0 && seconds < math.MaxInt32; !isValid {
				return errors.New("timeout must be a positive number of seconds")
			}
			t.timeout = time.Duration(math.Ceil(seconds * float64(time.Second)))
		default:
			return errUnknown
		}
	}
	return nil
}

func addressesIn(scheme, location string, hasDefaultPort bool) (addrs []string, err error) {
	for i, host := range strings.Split(location, ",") {
		host = strings.TrimPrefix(strings.TrimSpace(host), scheme+"://")
		if hasDefaultPort && onlyHost.MatchString(host) {
			host += ":" + defaultPort
		}
		switch addr := addressStarts[scheme] + host; {
		case host == "" || slices.Contains(addrs, addr):
		case strings.Contains(host, "/"):
			return nil, errors.New("it has one scheme and no path")
		case !isHostAndPort(host):
			return nil, fmt.Errorf("address %d is not HOST:PORT, such as 10.0.0.1:7070", i+1)
		default:
			addrs = append(addrs, addr)
		}
	}
	if len(addrs) == 0 {
		return nil, errors.New("list at least one node, such as 10.0.0.1:7070")
	}
	return addrs, nil
}

func isHostAndPort(text string) bool {
	match := hostAndPort.FindStringSubmatch(text)
	if match == nil {
		return false
	}
	port, err := strconv.ParseUint(match[1], 10, 16)
	return err == nil && port > 0
}
