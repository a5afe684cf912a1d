import { formatAddress, parseAddress } from '../../model/index.ts';

export interface SocketAddress {
  readonly address: string;
  readonly port: number;
}

/** A TCP connection as one of its ends sees it. */
export interface Connection {
  readonly local: SocketAddress;
  readonly remote: SocketAddress;
}

/** A connection through a load balancer. */
export interface BalancedFlow {
  /** Whether the backend has not accepted the connection yet. */
  readonly isConnecting: boolean;
  /** From the VIP or the published port to the client. */
  readonly toClient: Connection;
  /** From the client, with the address and port that the backend sees, to the backend. */
  readonly toBackend: Connection;
}

const TUPLE = String.raw`src=(\S+) dst=(\S+) sport=(\d+) dport=(\d+)`;
const OPEN_FLOW = new RegExp(` (SYN_SENT|SYN_RECV|ESTABLISHED|FIN_WAIT|CLOSE_WAIT) ${TUPLE} .*?${TUPLE}`, 'g');

/** Returns the open TCP flows to these backend addresses from the output of `conntrack -L`. */
export function parseFlows(listing: string, backends: ReadonlySet<string>): readonly BalancedFlow[] {
  const flows: BalancedFlow[] = [];
  for (const [, state, client, frontend, clientPort, frontendPort, ...reply] of listing.matchAll(OPEN_FLOW)) {
    const [backend = '', source, backendPort, sourcePort] = reply;
    if (!backends.has(backend)) continue;
    const toClient = connection(socketAddress(frontend, frontendPort), socketAddress(client, clientPort));
    const toBackend = connection(socketAddress(source, sourcePort), socketAddress(backend, backendPort));
    if (toClient && toBackend) flows.push({ isConnecting: state === 'SYN_SENT', toClient, toBackend });
  }
  return flows;
}

/** Such as `10.0.1.3:80`, `10.0.1.3%eth0:80`, `[fd00::3]:80` or `[::ffff:10.0.1.3]:80`. */
const SOCKET_ADDRESS = String.raw`\[?(?:::ffff:)?([\da-f.:]+)\]?(?:%\S+)?:(\d+)`;
const SOCKET = new RegExp(String.raw`^\S+ +\d+ +\d+ +${SOCKET_ADDRESS} +${SOCKET_ADDRESS}`, 'gm');

/** Parses the output of `ss --tcp --numeric`. */
export function parseSockets(listing: string): readonly Connection[] {
  return [...listing.matchAll(SOCKET)].flatMap(
    ([, local, localPort, remote, remotePort]) =>
      connection(socketAddress(local, localPort), socketAddress(remote, remotePort)) ?? [],
  );
}

function socketAddress(text = '', port = ''): SocketAddress | undefined {
  const address = parseAddress(text);
  return address && { address: formatAddress(address), port: Number(port) };
}

function connection(local: SocketAddress | undefined, remote: SocketAddress | undefined): Connection | undefined {
  return local && remote && { local, remote };
}
