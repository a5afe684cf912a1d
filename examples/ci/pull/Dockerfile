FROM debian:13-slim
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates curl git git-lfs libatomic1 openssh-client
ARG RUCHE_RELEASE_URL
RUN curl -fsSL -o /tmp/install.sh "$RUCHE_RELEASE_URL/install.sh" && RUCHE_BIN_DIR=/usr/local/bin sh /tmp/install.sh
