import com.google.gson.*;
import module java.base;
import module java.net.http;

public class Stint {
    static final URI URL = URI.create("http://127.0.0.1:7070/v1/check");
    static final boolean FAIL_OPEN = true;
    static final HttpClient HTTP = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
    static final Gson GSON = new Gson();

    public static long retryAfter(String key, String limit) throws InterruptedException {
        var check = Map.of("key", key == null || key.isEmpty() ? "anonymous" : shortened(key), "limits", List.of(limit));
        var body = GSON.toJson(Map.of("checks", List.of(check), "timeout_ms", 900));
        var request = HttpRequest.newBuilder(URL)
            .header("Authorization", "Bearer " + System.getenv().getOrDefault("STINT_TOKEN", ""))
            .timeout(Duration.ofSeconds(1))
            .POST(HttpRequest.BodyPublishers.ofString(body))
            .build();
        try {
            var response = HTTP.send(request, HttpResponse.BodyHandlers.ofString());
            if (response.statusCode() != 200) {
                throw new IOException(response.statusCode() + " " + response.body());
            }
            var decisions = GSON.fromJson(response.body(), JsonObject.class).getAsJsonArray("decisions");
            var decision = decisions.get(0).getAsJsonObject();
            if (decision.get("via").getAsString().equals("unavailable")) {
                throw new IOException("no node could decide");
            }
            if (decision.get("allowed").getAsBoolean()) {
                return 0;
            }
            return Math.max(1, (decision.get("retry_ms").getAsLong() + 999) / 1000);
        } catch (IOException | JsonParseException e) {
            System.err.println("stint: " + e);
            return FAIL_OPEN ? 0 : 1;
        }
    }

    // Stint refuses a key of over 512 bytes.
    static String shortened(String key) {
        var bytes = key.getBytes(StandardCharsets.UTF_8);
        return bytes.length > 512 ? UUID.nameUUIDFromBytes(bytes).toString() : key;
    }
}
