# YouTube's Data API: each project has a daily quota that resets at midnight in California.
# Facts: https://developers.google.com/youtube/data/determine_quota_cost (read in December 2026).
name: youtube

client_ip: { trusted_proxies: [127.0.0.1] }
attributes: { project: { header: X-Project } }     # set by your gateway after it authenticates the API key
key: [project, ip]
time_zone: America/Los_Angeles

rules:
  searches: { match: GET /youtube/v3/search, limits: 100/day fixed_window }
  uploads:  { match: POST /upload/youtube/v3/videos, limits: 100/day fixed_window }
  units:
    match: [/youtube/v3/, /upload/youtube/v3/]     # methods that take a file are below /upload
    exempt: [GET /youtube/v3/search, POST /upload/youtube/v3/videos]
    limits: 10000/day fixed_window
    cost:                                          # the highest matching cost applies
      POST,PUT,DELETE /: 50
      GET /youtube/v3/captions: 50
      POST /youtube/v3/captions: 400
      POST /upload/youtube/v3/captions: 400
      PUT /youtube/v3/captions: 450
      PUT /upload/youtube/v3/captions: 450
      default: 1

headers: {}                                        # YouTube sends no rate limit headers

denied:
  status: 403
  body: '{"error":{"code":403,"message":"The quota of this day is used up.","errors":[{"domain":"youtube.quota","reason":"quotaExceeded"}]}}'
