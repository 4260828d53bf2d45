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
	"github.com/stint-limiter/stint/transport/policy/accesslog"
	"github.com/stint-limiter/stint/transport/policy/replay"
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
		Short: "Run access logs through a policy, and propose limits",
		Long: `Runs the requests of access logs through a policy, in the time of the logs and in memory. Says what each rule would have
denied, and the smallest limits that 99 % of the callers would have kept to.

It reads logs of nginx, Apache, Caddy, Traefik, Envoy, HAProxy, AWS load balancers, IIS and CloudFront,
and JSON lines, also packed with gzip.
The order of the logs does not matter. - is standard input.`,
		Example: `  stint policy replay api.yaml /var/log/nginx/access.log*
  stint policy replay api.yaml caddy.json --map user=user_id --percentile 99.9
  kubectl logs deploy/web | stint policy replay api.yaml -`,
		Args: cobra.MinimumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error { return f.run(cmd, args[0], args[1:]) },
	}
	fl := cmd.Flags()
	fl.StringVar(&f.format, "format", "", "the logs' `FORMAT`, if it is not recognized: nginx's log_format, Apache's LogFormat, or one of "+strings.Join(accesslog.Formats(), ", "))
	fl.StringArrayVar(&f.mapped, "map", nil, "`NAME=FIELD`: read an attribute, a header, or the request's "+strings.Join(accesslog.Parts, ", ")+" from this field of the log; repeatable")
	fl.StringVar(&f.host, "host", "", "`NAME` of the host that the requests went to, where the log does not have it")
	fl.Float64Var(&f.percentile, "percentile", 99, "how many of 100 callers the proposed limits let through, such as `99.9`")
	fl.UintVar(&f.top, "top", 10, "how many of the most denied `CALLERS` to show")
	fl.BoolVar(&f.asJSON, "json", false, "print the whole report as JSON")
	fl.BoolVar(&f.asCSV, "csv", false, "print a file for a spreadsheet, with a line for each limit")
	fl.StringVar(&f.hashKeyFile, "hash-key-file", "", "`FILE` with the cluster's hash key, which secrets are hashed with")
	cmd.MarkFlagsMutuallyExclusive("csv", "json")
	return cmd
}

func (f *replayFlags) run(cmd *cobra.Command, file string, paths []string) error {
	switch {
	case !(f.percentile > 0 && f.percentile <= 100):
		return fmt.Errorf("--percentile %v: want a number above 0, up to 100", f.percentile)
	case f.percentile <= 1:
		return fmt.Errorf("--percentile %v: want how many of 100 callers, such as %v", f.percentile, 100*f.percentile)
	}
	if at := slices.IndexFunc(paths, isYAML); at >= 0 && !isYAML(file) {
		logs := append([]string{file}, slices.Delete(slices.Clone(paths), at, at+1)...)
		return fmt.Errorf("the order is wrong: the policy comes first, then the logs; write stint policy replay %s %s", paths[at], strings.Join(logs, " "))
	}
	shown := newProgress(cmd.ErrOrStderr())
	logs, err := logsOf(paths, file == "-", shown)
	if err != nil {
		return err
	}
	p, err := onePolicy(file, f.hashKeyFile, false)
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
	out, err := f.replay(replay.New(p), in, fields, shown)
	if err != nil {
		return err
	}
	if out.Requests == 0 {
		out.unread.write(cmd.ErrOrStderr())
		why := "no line could be read"
		if len(out.unread) == 0 {
			why = "there are no lines"
		}
		return exit.Failed.With(fmt.Errorf("no request in %s: %s", strings.Join(paths, ", "), why))
	}
	w := cmd.OutOrStdout()
	switch {
	case f.asJSON:
		e := json.NewEncoder(w)
		e.SetIndent("", "  ")
		e.SetEscapeHTML(false)
		return e.Encode(out.object())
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
func (f *replayFlags) replay(run *replay.Replay, in *accesslog.Merged, fields *logFields, shown *progress) (*replayed, error) {
	out := &replayed{fields: fields}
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
		run.Size = entry.Size
		if err := run.Add(entry.Time, fields.requestOf(entry), entry.Status); err != nil {
			return nil, err
		}
		shown.count()
	}
	shown.say("trying limits")
	out.Report = run.Report(f.percentile, int(f.top))
	shown.say("")
	out.setBack, out.setBackBy = in.SetBack()
	return out, nil
}

// logsOf returns the logs of the command line.
func logsOf(paths []string, stdinIsPolicy bool, shown *progress) ([]accesslog.Log, error) {
	var logs []accesslog.Log
	var infos []os.FileInfo
	for _, path := range paths {
		if path == "-" {
			if stdinIsPolicy {
				return nil, errors.New("the policy and the log are both standard input: name a file for one of them")
			}
			logs = append(logs, accesslog.Log{Name: "stdin", Once: true, Open: func() (io.ReadCloser, error) { return shown.reader(io.NopCloser(os.Stdin)), nil }})
			stdinIsPolicy = true // nothing else can be read from it
			continue
		}
		info, err := os.Stat(path)
		if err != nil {
			return nil, fmt.Errorf("read a log: %w", err)
		}
		if info.IsDir() {
			return nil, fmt.Errorf("%s is a directory: name the logs in it", path)
		}
		for i := range infos {
			if os.SameFile(info, infos[i]) {
				return nil, fmt.Errorf("%s is there twice, and its requests would count twice", path)
			}
		}
		infos = append(infos, info)
		shown.size += info.Size()
		logs = append(logs, accesslog.Log{Name: path, Once: !info.Mode().IsRegular(), Open: func() (io.ReadCloser, error) {
			file, err := os.Open(path)
			if err != nil {
				return nil, fmt.Errorf("read a log: %w", err)
			}
			return shown.reader(file), nil
		}})
	}
	return logs, nil
}
