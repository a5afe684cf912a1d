# The platform on which the tests run. `npm start` and `npm test` install everything else that they need.
FROM node:26-bookworm-slim
RUN apt-get update && apt-get install -y --no-install-recommends \
    ca-certificates curl docker.io git kmod procps python3
COPY entrypoint.sh /usr/local/bin/
# overlayfs cannot keep the files of containers on another overlayfs.
VOLUME /tmp /var/lib/ruche-lab
ENTRYPOINT ["sh", "/usr/local/bin/entrypoint.sh"]
CMD ["sleep", "infinity"]
