version: "2"

run:
  build-tags: [containers, e2e, long, screenshots]

linters:
  default: standard
  enable: [depguard, unconvert]
  settings:
    depguard:
      rules:
        # A program that imports Stint must not inherit the dependencies of bench, also through a test.
        module:
          files:
            - "$all"
            - "!${base-path}/bench/**"
            - "!${base-path}/.ci/**"
          deny:
            - { pkg: github.com/stint-limiter/stint/bench, desc: bench is a module of its own }
        # cmd → node → transport → bucket, ring
        base:
          files:
            - "${base-path}/bucket/**"
            - "${base-path}/ring/**"
            - "!$test"
          deny:
            - { pkg: github.com/stint-limiter/stint/cmd, desc: imports point down }
            - { pkg: github.com/stint-limiter/stint/node, desc: imports point down }
            - { pkg: github.com/stint-limiter/stint/transport, desc: imports point down }
        # An integration works with any transport.Checker.
        transport:
          files:
            - "${base-path}/transport/**"
            - "!$test"
          deny:
            - { pkg: github.com/stint-limiter/stint/cmd, desc: imports point down }
            - { pkg: github.com/stint-limiter/stint/node, desc: imports point down }
        # Only a node knows where a key lives.
        placement:
          files:
            - "${base-path}/transport/**"
          deny:
            - { pkg: github.com/stint-limiter/stint/ring, desc: the protocol between nodes is in node/internal/cluster }
        # A node can be embedded.
        node:
          files:
            - "${base-path}/node/**"
            - "!$test"
          deny:
            - { pkg: github.com/stint-limiter/stint/cmd, desc: imports point down }
        # The path of a check and the cluster know neither policies nor YAML.
        cluster:
          files:
            - "${base-path}/node/*.go"
            - "${base-path}/node/internal/cluster/**"
            - "!$test"
          deny:
            - { pkg: github.com/stint-limiter/stint/node/admin, desc: connect it in node/server }
            - { pkg: github.com/stint-limiter/stint/node/server, desc: connect it in node/server }
            - { pkg: github.com/stint-limiter/stint/transport/policy, desc: connect it in node/server }
            - { pkg: go.yaml.in/yaml, desc: connect it in node/server }
        # The subjects of node/internal import each other in one direction. Each rule keeps those on the right from
        # importing one on the left:
        #
        #   portal, metrics → health → command → enforce → events → regions → policies → usage → state → cluster, sys
        below-metrics:
          files: ["${base-path}/node/*.go", "${base-path}/node/internal/{health,command,enforce,events,regions,policies,usage,state,cluster,sys,datadir,lifecycle}/**", "!$test"]
          deny:
            - { pkg: github.com/stint-limiter/stint/node/internal/portal, desc: imports point down }
            - { pkg: github.com/stint-limiter/stint/node/internal/metrics, desc: imports point down }
        below-health:
          files: ["${base-path}/node/*.go", "${base-path}/node/internal/{command,enforce,events,regions,policies,usage,state,cluster,sys,datadir,lifecycle}/**", "!$test"]
          deny:
            - { pkg: github.com/stint-limiter/stint/node/internal/health, desc: imports point down }
        below-command:
          files: ["${base-path}/node/*.go", "${base-path}/node/internal/{enforce,events,regions,policies,usage,state,cluster,sys,datadir,lifecycle}/**", "!$test"]
          deny:
            - { pkg: github.com/stint-limiter/stint/node/internal/command, desc: imports point down }
        below-enforce:
          files: ["${base-path}/node/*.go", "${base-path}/node/internal/{events,regions,policies,usage,state,cluster,sys,datadir,lifecycle}/**", "!$test"]
          deny:
            - { pkg: github.com/stint-limiter/stint/node/internal/enforce, desc: imports point down }
        below-events:
          files: ["${base-path}/node/*.go", "${base-path}/node/internal/{regions,policies,usage,state,cluster,sys,datadir,lifecycle}/**", "!$test"]
          deny:
            - { pkg: github.com/stint-limiter/stint/node/internal/events, desc: imports point down }
        below-regions:
          files: ["${base-path}/node/*.go", "${base-path}/node/internal/{policies,usage,state,cluster,sys,datadir,lifecycle}/**", "!$test"]
          deny:
            - { pkg: github.com/stint-limiter/stint/node/internal/regions, desc: imports point down }
        below-policies:
          files: ["${base-path}/node/*.go", "${base-path}/node/internal/{usage,state,cluster,sys,datadir,lifecycle}/**", "!$test"]
          deny:
            - { pkg: github.com/stint-limiter/stint/node/internal/policies, desc: imports point down }
        below-usage:
          files: ["${base-path}/node/*.go", "${base-path}/node/internal/{state,cluster,sys,datadir,lifecycle}/**", "!$test"]
          deny:
            - { pkg: github.com/stint-limiter/stint/node/internal/usage, desc: imports point down }
        below-state:
          files: ["${base-path}/node/*.go", "${base-path}/node/internal/{cluster,sys,datadir,lifecycle}/**", "!$test"]
          deny:
            - { pkg: github.com/stint-limiter/stint/node/internal/state, desc: imports point down }
        # Within state: state → the kinds → replica. The store knows no kind, and no kind knows another.
        replica:
          files: ["${base-path}/node/internal/state/replica/*.go", "!$test"]
          list-mode: strict
          allow: [$gostd, github.com/stint-limiter/stint/node/internal/sys/datafile]
        kinds:
          files: ["${base-path}/node/internal/state/*/**", "!$test"]
          list-mode: lax
          allow: [github.com/stint-limiter/stint/node/internal/state/replica]
          deny:
            - { pkg: github.com/stint-limiter/stint/node/internal/state, desc: a kind imports only replica; connect kinds in package state }
        lifecycle:
          files: ["${base-path}/node/internal/lifecycle/*.go", "!$test"]
          list-mode: strict
          allow: [$gostd, github.com/stint-limiter/stint/node/internal/sys/datafile]
        # admin → command, metrics, status → adminapi
        admin:
          files:
            - "${base-path}/node/internal/**"
            - "${base-path}/node/admin/adminapi/**"
            - "${base-path}/cmd/**"
            - "!$test"
          deny:
            - { pkg: github.com/stint-limiter/stint/node/admin$, desc: its types are in adminapi }
        command:
          files:
            - "${base-path}/node/internal/command/*.go"
          deny:
            - { pkg: net/http, desc: the handlers are in node/admin }
            - { pkg: context$, desc: deadlines belong to the functions of State }
        # The folders of transport are floors. Each rule keeps those on the right from importing one on the left:
        #
        #   proxy, client, dryrun, tracing → middleware, pace → protocol → server → admission → door → policy
        #   → lifetime, local, caller, budget → diagnosis → sys
        #
        # TestNoTwoFoldersImportEachOther covers the folders within a floor.
        below-proxy:
          files: ["${base-path}/transport/*.go", "${base-path}/transport/{middleware,pace,protocol,server,admission,door,policy,lifetime,local,caller,budget,diagnosis,sys}/**", "!$test"]
          deny:
            - { pkg: github.com/stint-limiter/stint/transport/proxy, desc: imports point down }
            - { pkg: github.com/stint-limiter/stint/transport/client, desc: imports point down }
            - { pkg: github.com/stint-limiter/stint/transport/dryrun, desc: imports point down }
            - { pkg: github.com/stint-limiter/stint/transport/tracing, desc: imports point down }
        below-middleware:
          files: ["${base-path}/transport/*.go", "${base-path}/transport/{protocol,server,admission,door,policy,lifetime,local,caller,budget,diagnosis,sys}/**", "!$test"]
          deny:
            - { pkg: github.com/stint-limiter/stint/transport/middleware, desc: imports point down }
            - { pkg: github.com/stint-limiter/stint/transport/pace, desc: imports point down }
        below-protocol:
          files: ["${base-path}/transport/*.go", "${base-path}/transport/{server,admission,door,policy,lifetime,local,caller,budget,diagnosis,sys}/**", "!$test"]
          deny:
            - { pkg: github.com/stint-limiter/stint/transport/protocol, desc: imports point down }
        below-server:
          files: ["${base-path}/transport/*.go", "${base-path}/transport/{admission,door,policy,lifetime,local,caller,budget,diagnosis,sys}/**", "!$test"]
          deny:
            - { pkg: github.com/stint-limiter/stint/transport/server, desc: imports point down }
        below-admission:
          files: ["${base-path}/transport/*.go", "${base-path}/transport/{door,policy,lifetime,local,caller,budget,diagnosis,sys}/**", "!$test"]
          deny:
            - { pkg: github.com/stint-limiter/stint/transport/admission, desc: imports point down }
        below-door:
          files: ["${base-path}/transport/*.go", "${base-path}/transport/{policy,lifetime,local,caller,budget,diagnosis,sys}/**", "!$test"]
          deny:
            - { pkg: github.com/stint-limiter/stint/transport/door, desc: imports point down }
        below-policy:
          files: ["${base-path}/transport/*.go", "${base-path}/transport/{lifetime,local,caller,budget,diagnosis,sys}/**", "!$test"]
          deny:
            - { pkg: github.com/stint-limiter/stint/transport/policy, desc: imports point down }
        # Within policy: summary and other tools → policy → lint, watch → spec.
        policy-readers:
          files: ["${base-path}/transport/policy/{spec,lint,watch}/**", "!$test"]
          deny:
            - { pkg: github.com/stint-limiter/stint/transport/policy$, desc: read package spec instead }
            - { pkg: github.com/stint-limiter/stint/transport/policy/lint, desc: only the parser calls it }
            - { pkg: github.com/stint-limiter/stint/transport/policy/watch, desc: only plans call it }
        below-lifetime:
          files: ["${base-path}/transport/*.go", "${base-path}/transport/{diagnosis,sys}/**", "!$test"]
          deny:
            - { pkg: github.com/stint-limiter/stint/transport/lifetime, desc: imports point down }
            - { pkg: github.com/stint-limiter/stint/transport/local, desc: imports point down }
            - { pkg: github.com/stint-limiter/stint/transport/caller, desc: imports point down }
            - { pkg: github.com/stint-limiter/stint/transport/budget, desc: imports point down }
        below-diagnosis:
          files: ["${base-path}/transport/*.go", "${base-path}/transport/sys/**", "!$test"]
          deny:
            - { pkg: github.com/stint-limiter/stint/transport/diagnosis, desc: imports point down }
    staticcheck:
      # The QF checks are an editor's refactorings, not findings. Staticcheck itself disables these ST checks.
      checks: [all, -QF*, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022]
  exclusions:
    presets: [std-error-handling]
    rules:
      # A test asserts on the effect of its setup calls.
      - path: _test\.go
        linters: [errcheck]

formatters:
  enable: [gofmt]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
