import type { Socket } from 'node:dgram';
import type { Server } from 'node:net';

/** What can be handed from one process to another. */
export type Held = Socket | Server;

/**
 * Something that a keeper does for its node, also while no daemon runs. What it holds goes to the next keeper as it is, so that nobody who asks
 * meanwhile is refused or forgotten.
 */
export interface Duty {
  /** Its sockets. What they are called is the same in every version. */
  held(): Iterable<readonly [name: string, socket: Held]>;
  /** Takes a socket of the keeper before. Who does not listen to it within this call loses what comes. One that it does not know it closes. */
  adopt(name: string, socket: Held): void;
  /** Opens what it lacks. */
  hold(): Promise<void>;
  /** Gives its sockets up, and what it had begun on them that another has to finish: something for JSON, or a promise of it. */
  close(): unknown;
  /** Finishes what `close` of the keeper before gave, perhaps of another version. */
  finish(begun: unknown): void;
}
