FROM debian:13-slim
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates curl git git-lfs libatomic1 openssh-client
ARG RUCHE_RELEASE_URL
ARG RUCHE_CLIENT_VERSION
ARG RUCHE_INSTALLER_SHA256
RUN curl -fsSL -o /tmp/install.sh "$RUCHE_RELEASE_URL/$RUCHE_CLIENT_VERSION/install.sh" \
  && echo "$RUCHE_INSTALLER_SHA256  /tmp/install.sh" | sha256sum --check --strict \
  && RUCHE_BIN_DIR=/usr/local/bin sh /tmp/install.sh
