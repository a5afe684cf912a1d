import type { Socket } from 'node:dgram';
import type { Server } from 'node:net';
import type { ChildProcess } from '../../os/index.ts';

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

/** By names that are the same in every version. */
export type Duties = Readonly<Record<string, Duty>>;

/** What a keeper passes on over the channel to its successor, once that one says that it knows enough to go on. */
type Passed =
  | { readonly kind: 'socket'; readonly duty: string; readonly name: string }
  | { readonly kind: 'rest'; readonly begun: Readonly<Record<string, unknown>> };

/** Hands over all that the duties hold. For a moment both read from the same sockets, and each question comes to one of them. */
export async function passOn(duties: Duties, successor: ChildProcess): Promise<void> {
  const send = (message: Passed, socket?: Held) =>
    new Promise<void>((resolve, reject) =>
      successor.send(message, socket, undefined, (error) => (error === null ? resolve() : reject(error))),
    );
  for (const [duty, one] of Object.entries(duties))
    for (const [name, socket] of one.held()) await send({ kind: 'socket', duty, name }, socket);
  const begun = await Promise.all(Object.entries(duties).map(async ([duty, one]) => [duty, await one.close()]));
  await send({ kind: 'rest', begun: Object.fromEntries(begun) });
}

/** Resolves when the duties have all that the keeper before this one held; at once where there was none. */
export async function takeOver(duties: Duties): Promise<void> {
  if (!process.connected) return;
  const { promise, resolve } = Promise.withResolvers<void>();
  process.on('message', (message, socket) => {
    // Nobody but `passOn` has the other end.
    const passed = message as Passed;
    if (passed.kind === 'socket') {
      const held = socket as Held;
      const duty = duties[passed.duty];
      if (duty === undefined) held.close();
      else duty.adopt(passed.name, held);
      return;
    }
    for (const [duty, begun] of Object.entries(passed.begun)) duties[duty]?.finish(begun);
    resolve();
  });
  // It is gone, and what it held is free.
  process.once('disconnect', resolve);
  process.send?.('ready to take over', undefined, undefined, () => undefined);
  await promise;
}
