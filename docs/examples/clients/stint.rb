require "digest"
require "json"
require "net/http"

module Stint
  URL = URI("http://127.0.0.1:7070/v1/check")
  FAIL_OPEN = true

  def self.retry_after(key, limit)
    key = key.to_s.dup.force_encoding("UTF-8").scrub
    key = "anonymous" if key.empty?
    key = Digest::SHA256.hexdigest(key) if key.bytesize > 512 # Stint refuses a longer one
    body = JSON.generate(checks: [{ key: key, limits: [limit] }], timeout_ms: 900)
    headers = { "Content-Type" => "application/json", "Authorization" => "Bearer #{ENV["STINT_TOKEN"]}" }
    response = connection.post(URL.path, body, headers)
    raise "#{response.code} #{response.body}" unless response.code == "200"

    decision = JSON.parse(response.body)["decisions"][0]
    raise "no node could decide" if decision["via"] == "unavailable"

    decision["allowed"] ? 0 : [1, (decision["retry_ms"] / 1000.0).ceil].max
  rescue StandardError => e
    warn "stint: #{e.message}"
    FAIL_OPEN ? 0 : 1
  end

  # Each thread keeps one connection open. A forked process must not share it.
  def self.connection
    Thread.current[:"stint#{Process.pid}"] ||= Net::HTTP.start(
      URL.hostname, URL.port, use_ssl: URL.scheme == "https", open_timeout: 1, read_timeout: 1
    )
  end
end
