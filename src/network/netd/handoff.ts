import type { ChildProcess } from '../../os/index.ts';
import type { Duty, Held } from './service.ts';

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
