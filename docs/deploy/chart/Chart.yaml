apiVersion: v2
name: stint
description: A distributed rate limiter for HTTP APIs, as a decision service or a reverse proxy
type: application
version: 0.13.0
appVersion: "0.13.0"
home: https://github.com/stint-limiter/stint
keywords: [rate-limiting, proxy]
sources: [https://github.com/stint-limiter/stint]
