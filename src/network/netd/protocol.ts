import type { Socket } from 'node:net';
import type { Line } from '../../base/index.ts';
import type { NetworkFact, NodeId } from '../../model/index.ts';
import { type ChildProcess, type HelperProgram, startHelperProcess } from '../../os/index.ts';
import type { Relay } from '../ports/backends.ts';

/**
 * What is said between a daemon and its node's keeper: one JSON text a line, over a socket in the run directory. The keeper begins with
 * `hello`, and answers each order with `done`, in order. A keeper only ever serves daemons that brought its program, so all of it may change
 * but for `hello` and `make-successor`, by which any daemon replaces any older keeper.
 */
export type Order = NamesNews | KeepPorts | Hold | MakeSuccessor;

/** What of the facts by which names are answered is new. */
export interface NamesNews {
  readonly kind: 'know-names';
  readonly nodeId: NodeId;
  /** Nothing that was known before holds any more. */
  readonly isWhole: boolean;
  readonly changed: readonly NetworkFact[];
  /** By their keys. */
  readonly gone: readonly string[];
}

/** Holds ports of the machine such as `tcp/8080`, and no others. */
export interface KeepPorts {
  readonly kind: 'keep-ports';
  readonly ports: readonly string[];
  /** Addresses or subnets of the machine at which they are published, besides loopback; none: all. */
  readonly addresses: readonly string[];
  /** Absent where the kernel leads them. */
  readonly relay?: Relay | undefined;
}

/** Opens the sockets that it lacks, or takes over those of the keeper before. */
export interface Hold {
  readonly kind: 'hold';
}

/** Starts another keeper, which is fed next and then takes over its sockets. */
export interface MakeSuccessor {
  readonly kind: 'make-successor';
  readonly program: HelperProgram;
}

export type Reply =
  | { readonly kind: 'hello'; readonly program: string }
  /** `taken`: ports that it can't hold, for a program has them. */
  | { readonly kind: 'done'; readonly error?: string; readonly taken?: readonly string[] }
  | { readonly kind: 'note'; readonly facts: Readonly<Record<string, unknown>>; readonly event: string };

/** Both ends of the socket are this node's own: what comes is trusted. */
export function lineOver<Out, In>(socket: Socket): Line<Out, In> {
  return {
    post: (message) => void socket.write(`${JSON.stringify(message)}\n`),
    listen: (receive) => {
      let pieces: string[] = [];
      socket.setEncoding('utf8').on('data', (text: string) => {
        const [first = '', ...rest] = text.split('\n');
        pieces.push(first);
        for (const next of rest) {
          receive(JSON.parse(pieces.join('')) as In);
          pieces = [next];
        }
      });
    },
  };
}

/** Starts netd, detached from this process. It listens at the socket `path` and reports `program.id` in its `hello`. */
export function startNetd(program: HelperProgram, path: string): ChildProcess {
  return startHelperProcess(program, { args: [path, program.id], env: {}, detached: true });
}
