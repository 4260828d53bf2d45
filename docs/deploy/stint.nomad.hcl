# A Stint cluster on Nomad. See docs/guides/platforms.md for instructions.
job "stint" {
  constraint {
    attribute = "${attr.unique.hostname}"
    operator  = "regexp"
    value     = "^(n0|n1|n2)$"
  }
  group "nodes" {
    count = 3
    update { max_parallel = 1 }
    network {
      port "checks" { static = 7070 }
      port "peers" { static = 7071 }
      port "gossip" { static = 7072 }
      port "admin" { static = 7073 }
    }
    service {
      name     = "stint"
      provider = "nomad"
      port     = "checks"
      check {
        type     = "http"
        port     = "admin"
        path     = "/readyz"
        interval = "5s"
        timeout  = "2s"
      }
    }
    task "stint" {
      driver       = "docker"
      kill_signal  = "SIGTERM"
      kill_timeout = "15s"
      config {
        image        = "IMAGE"
        network_mode = "host"
      }
      env {
        STINT_BIND        = "0.0.0.0"
        STINT_JOIN        = "n0,n1,n2"
        STINT_SECRET_FILE = "/secrets/stint"
      }
      template {
        data        = "{{ with nomadVar \"nomad/jobs/stint\" }}{{ .secret }}{{ end }}"
        destination = "secrets/stint"
        uid         = 65534
        perms       = "400"
        change_mode = "noop" # the default would restart all nodes at once
      }
      resources {
        cpu    = 1000
        memory = 600
      }
    }
  }
}
