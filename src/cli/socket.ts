import { readConfiguration } from '../daemon/index.ts';

export interface SocketOptions {
  readonly config?: string;
  readonly socket?: string;
}

/**
 * Returns the path of the daemon's socket. In order of precedence, it comes from `--socket`, the `--config` file, a
 * Unix socket in DOCKER_HOST (`dockerHost`), or the default configuration.
 */
export async function resolveSocket(
  { config, socket }: SocketOptions,
  dockerHost: string | undefined,
): Promise<string> {
  if (socket !== undefined) return socket;
  const dockerHostSocket = /^unix:\/\/(\/.+)$/.exec(dockerHost ?? '')?.[1];
  if (config === undefined && dockerHostSocket !== undefined) return dockerHostSocket;
  return (await readConfiguration(config)).socket;
}
