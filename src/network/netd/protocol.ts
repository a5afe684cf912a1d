import type { Socket } from 'node:net';
import type { Channel } from '../../base/index.ts';
import type { EndpointRecord, NodeId } from '../../model/index.ts';
import { type ChildProcess, type HelperProgram, startHelperProcess } from '../../os/index.ts';
import type { RelayConfig } from '../ports/backends.ts';

/**
 * The protocol between a daemon and netd: one JSON message per line, over a Unix socket in the run directory. netd
 * first sends `hello`, and then answers each request with `done`, in order.
 *
 * A daemon only uses a netd of its own version, so the protocol may change freely. The exceptions are `hello` and
 * `start-successor`, which any daemon uses to replace any older netd.
 */
export type NetdRequest = UpdateRecords | BindPorts | Listen | Ping | StartSuccessor;

/** Updates the records from which DNS queries are answered. */
export interface UpdateRecords {
  readonly kind: 'update-records';
  readonly nodeId: NodeId;
  /** If true, the update replaces all existing records. */
  readonly isFull: boolean;
  readonly changed: readonly EndpointRecord[];
  /** The keys of the removed records. */
  readonly removed: readonly string[];
}

/** Binds exactly these host ports, such as `tcp/8080`, and releases all others. */
export interface BindPorts {
  readonly kind: 'bind-ports';
  readonly ports: readonly string[];
  /** The host addresses or subnets on which the ports are published, besides loopback. Empty means all addresses. */
  readonly addresses: readonly string[];
  /** Absent if the kernel forwards the ports. */
  readonly relay?: RelayConfig | undefined;
}

/** Takes over the previous netd's sockets and opens any that are missing. */
export interface Listen {
  readonly kind: 'listen';
}

/** Does nothing. The response shows that netd is not stuck. */
export interface Ping {
  readonly kind: 'ping';
}

/** Starts a new netd. The daemon then configures it, and it takes over the sockets. */
export interface StartSuccessor {
  readonly kind: 'start-successor';
  readonly program: HelperProgram;
}

export type NetdReply =
  | { readonly kind: 'hello'; readonly program: string }
  /** `portsInUse` lists the ports that netd could not bind because other processes are using them. */
  | { readonly kind: 'done'; readonly error?: string; readonly portsInUse?: readonly string[] }
  | { readonly kind: 'log'; readonly fields: Readonly<Record<string, unknown>>; readonly message: string };

/** Wraps a socket in a channel of JSON lines. Messages are not validated, because both ends are trusted. */
export function socketChannel<Out, In>(socket: Socket): Channel<Out, In> {
  return {
    post: (message) => void socket.write(`${JSON.stringify(message)}\n`),
    listen: (receive) => {
      let chunks: string[] = [];
      socket.setEncoding('utf8').on('data', (text: string) => {
        const [first = '', ...rest] = text.split('\n');
        chunks.push(first);
        for (const next of rest) {
          receive(JSON.parse(chunks.join('')) as In);
          chunks = [next];
        }
      });
    },
  };
}

/** Starts netd, detached from this process. It listens at the socket `path` and reports `program.id` in its `hello`. */
export function startNetd(program: HelperProgram, path: string): ChildProcess {
  // Without a limit, forwarded queries let V8's young generation grow to several times the size of the rest.
  const execArgv = ['--max-semi-space-size=1'];
  return startHelperProcess(program, { args: [path, program.id], env: {}, execArgv, detached: true });
}
