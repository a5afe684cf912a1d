import { engineError } from '../errors.ts';

/** The address of a Docker Engine. */
export type EngineAddress =
  | { readonly kind: 'unix'; readonly path: string }
  | { readonly kind: 'tcp'; readonly host: string; readonly port: number; readonly tls?: EngineTls };

/** The PEM-encoded CA certificate that verifies the engine, and the client certificate and key. */
export interface EngineTls {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

/** Docker's default TCP ports. */
const TLS_PORT = 2376;
const PLAIN_PORT = 2375;

/** Parses an address in `DOCKER_HOST` format, or an absolute socket path. */
export function parseEngineAddress(address: string, tls?: EngineTls): EngineAddress {
  if (address.startsWith('/')) return { kind: 'unix', path: address };
  if (address.startsWith('unix:///')) return { kind: 'unix', path: address.slice('unix://'.length) };
  const match = /^tcp:\/\/(\[[0-9a-fA-F:.]+\]|[^:/\s]+)(?::([0-9]{1,5}))?\/?$/.exec(address);
  if (match === null) throw engineError('engine-address-invalid', { address });
  const host = (match[1] ?? '').replace(/^\[|\]$/g, '');
  const port = match[2] === undefined ? (tls === undefined ? PLAIN_PORT : TLS_PORT) : Number(match[2]);
  if (port < 1 || port > 65_535) throw engineError('engine-address-invalid', { address });
  return { kind: 'tcp', host, port, ...(tls !== undefined && { tls }) };
}

/** Formats an address in `DOCKER_HOST` format. */
export function formatEngineAddress(address: EngineAddress): string {
  if (address.kind === 'unix') return `unix://${address.path}`;
  return `tcp://${address.host.includes(':') ? `[${address.host}]` : address.host}:${address.port}`;
}
