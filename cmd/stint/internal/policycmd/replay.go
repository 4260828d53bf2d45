package policycmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/cmd/stint/internal/exit"
	"github.com/stint-limiter/stint/transport/dryrun/replay"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/accesslog"
)

// replayFlags are the flags of `policy replay`.
type replayFlags struct {
	format, host, hashKeyFile string
	mapped                    []string
	percentile                float64
	top                       uint
	asJSON, asCSV             bool
}

func newPolicyReplay() *cobra.Command {
	var f replayFlags
	cmd := &cobra.Command{
		Use:   "replay FILE LOG...",
		Short: "Dry-run a policy against access logs and propose limits",
		Long: `Replay access logs against a policy, in memory and using the logs' timestamps.
Report what each rule would have denied, and the lowest limits that 99% of callers would have stayed
within. Also report the findings that stint rules would have.

The default formats of stint proxy, nginx, Apache, Caddy, Traefik, Envoy, HAProxy, Kong, APISIX, IIS
and the gateways of AWS and Azure are recognized, as are JSON lines. Logs can be compressed with gzip,
and given in any order. Use - for standard input.`,
		Example: `  stint policy replay api.yaml /var/log/nginx/access.log*

  # Read the user attribute from a field of a JSON log
  stint policy replay api.yaml caddy.json --map user=user_id --percentile 99.9

  # Replay the logs of a Kubernetes deployment
  kubectl logs deploy/web | stint policy replay api.yaml -`,
		Args: cobra.MinimumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error { return f.run(cmd, args[0], args[1:]) },
	}
	fl := cmd.Flags()
	fl.StringVar(&f.format, "format", "",
		"`FORMAT` Parse the logs with this format: an nginx log_format, an Apache LogFormat, or one of "+
			strings.Join(accesslog.Formats(), ", ")+". (default: detected)")
	fl.StringArrayVar(&f.mapped, "map", nil,
		"`NAME=FIELD` Read NAME from this field of the log. NAME is an attribute, a header, or one of "+
			strings.Join(accesslog.Parts, ", ")+". Repeatable.")
	fl.StringVar(&f.host, "host", "", "`NAME` Use this host for requests whose log line has none.")
	fl.Float64Var(&f.percentile, "percentile", 99,
		"`PERCENT` Propose limits that this percentage of callers stay within, such as 99.9.")
	fl.UintVar(&f.top, "top", 10, "`N` List this many of the most denied callers.")
	fl.BoolVar(&f.asJSON, "json", false, "Print the full report as JSON.")
	fl.BoolVar(&f.asCSV, "csv", false, "Print the report as CSV, with one row per limit.")
	fl.StringVar(&f.hashKeyFile, "hash-key-file", "", hashKeyUsage)
	cmd.MarkFlagsMutuallyExclusive("csv", "json")
	return cmd
}

func (f *replayFlags) run(cmd *cobra.Command, file string, paths []string) error {
	switch {
	case !(f.percentile > 0 && f.percentile <= 100):
		return fmt.Errorf("--percentile %v: want a number above 0, up to 100", f.percentile)
	case f.percentile <= 1:
		return fmt.Errorf("--percentile %v: want a percentage of callers, such as %v", f.percentile, 100*f.percentile)
	}
	if at := slices.IndexFunc(paths, isYAML); at >= 0 && !isYAML(file) {
		logs := append([]string{file}, slices.Delete(slices.Clone(paths), at, at+1)...)
		return fmt.Errorf("the policy must come before the logs; run: stint policy replay %s %s", paths[at], strings.Join(logs, " "))
	}
	shown := newProgress(cmd.ErrOrStderr())
	logs, err := logsOf(paths, file == "-", shown)
	if err != nil {
		return err
	}
	p, err := loadPolicy(file, loadOptions{hashKeyFile: f.hashKeyFile})
	if err != nil {
		return err
	}
	fields, err := newLogFields(p, f.mapped, f.host)
	if err != nil {
		return err
	}
	in, err := accesslog.Merge(accesslog.Form{Format: f.format, Fields: fields.parts}, logs)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := f.replay(p, in, fields, shown)
	if err != nil {
		return err
	}
	if out.Requests == 0 {
		out.unread.write(cmd.ErrOrStderr())
		why := "no line could be parsed"
		if len(out.unread) == 0 {
			why = "the input is empty"
		}
		if out.proxy.unchecked > 0 {
			why = "stint proxy applied no policy to any of them"
		}
		return exit.Failed.With(fmt.Errorf("no requests in %s: %s", strings.Join(paths, ", "), why))
	}
	w := cmd.OutOrStdout()
	switch {
	case f.asJSON:
		e := json.NewEncoder(w)
		e.SetIndent("", "  ")
		e.SetEscapeHTML(false)
		return e.Encode(out.jsonReport())
	case f.asCSV:
		out.writeNotes(cmd.ErrOrStderr())
		return out.writeCSV(w)
	}
	return out.write(w)
}

func isYAML(path string) bool {
	return slices.Contains([]string{".yaml", ".yml"}, strings.ToLower(filepath.Ext(path)))
}

// replay replays all logs.
func (f *replayFlags) replay(p *policy.Policy, in *accesslog.Merged, fields *logFields, shown *progress) (*replayResult, error) {
	run := replay.New(p)
	out := &replayResult{fields: fields, proxy: &proxyReplay{run: run, policy: p, seen: map[string]bool{}}}
	for {
		entry, err := in.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if u := (*accesslog.Unread)(nil); errors.As(err, &u) {
			out.unread.add(u)
			continue
		}
		if err != nil {
			return nil, err
		}
		if err := out.add(run, entry); err != nil {
			return nil, err
		}
		shown.count()
	}
	if err := out.proxy.flush(); err != nil {
		return nil, err
	}
	shown.print("computing proposed limits")
	out.Report = run.Report(f.percentile, int(f.top))
	shown.print("")
	out.backwardJumps, out.backwardTotal = in.SetBack()
	out.repeatedHours = in.RepeatedHours()
	return out, nil
}

// add replays one line.
func (r *replayResult) add(run *replay.Replay, e *accesslog.Entry) error {
	request := r.fields.requestOf(e)
	if e.Stint != nil {
		return r.proxy.add(e, request)
	}
	if err := r.proxy.flush(); err != nil {
		return err
	}
	run.Size = e.Size
	return run.Add(run.NotBefore(e.Time), request, e.Status)
}

// logsOf returns the logs of the command line.
func logsOf(paths []string, stdinIsPolicy bool, shown *progress) ([]accesslog.Log, error) {
	var logs []accesslog.Log
	var infos []os.FileInfo
	for _, path := range paths {
		if path == "-" {
			if stdinIsPolicy {
				return nil, errors.New("standard input can be read only once; use files for the policy or the other logs")
			}
			open := func() (io.ReadCloser, error) { return shown.reader(io.NopCloser(os.Stdin)), nil }
			logs = append(logs, accesslog.Log{Name: "stdin", Open: open})
			stdinIsPolicy = true // nothing else can be read from it
			continue
		}
		info, err := os.Stat(path)
		if err != nil {
			return nil, fmt.Errorf("read log: %w", err)
		}
		if info.IsDir() {
			return nil, fmt.Errorf("%s is a directory; list the log files in it", path)
		}
		for i := range infos {
			if os.SameFile(info, infos[i]) {
				return nil, fmt.Errorf("%s is listed twice, so its requests would be counted twice", path)
			}
		}
		infos = append(infos, info)
		shown.size += info.Size()
		logs = append(logs, accesslog.Log{Name: path, Open: func() (io.ReadCloser, error) {
			file, err := os.Open(path)
			if err != nil {
				return nil, fmt.Errorf("read log: %w", err)
			}
			return shown.reader(file), nil
		}})
	}
	return logs, nil
}
