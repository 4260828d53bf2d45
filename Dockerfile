# The image contains only the static binary and its licenses. `make image` builds them first, with the
# host's Go toolchain.
FROM scratch
COPY bin/stint bin/LICENSES /
# The node keeps its state here. A volume inherits the owner of this empty directory.
COPY --chown=65534:65534 bin/data /data
VOLUME /data
# Unlike STINT_DATA, this is only a default, so the node also starts where it cannot write there.
ENV STATE_DIRECTORY=/data
# The checks port. 7071 and 7072 are for other nodes. The admin port, 7073, listens only on the
# container's loopback interface unless STINT_ADMIN_BIND is set: see docs/start/install.md.
EXPOSE 7070
# There is no HEALTHCHECK, because the ports are configurable. compose.yaml has an example.
# For `docker exec … stint members` and `kubectl exec`.
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/
USER 65534:65534
ENTRYPOINT ["/stint"]
# A standalone node exposes only its checks port. --join or --secret-file also exposes the peer ports.
# Checks from outside the container need STINT_TOKEN_FILE or STINT_INSECURE.
CMD ["serve", "--checks-bind", "0.0.0.0"]
