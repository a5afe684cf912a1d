import type { Socket } from 'node:dgram';
import type { Server } from 'node:net';
import type { ChildProcess } from '../../os/index.ts';

/** A socket that can be passed to another process. */
export type HandoffSocket = Socket | Server;

/**
 * A service that netd provides even while no daemon is running. On an upgrade, its sockets are passed to the next netd,
 * so that no request is refused or lost.
 */
export interface NetdService {
  /** The service's sockets. Their names must be the same in every version. */
  sockets(): Iterable<readonly [name: string, socket: HandoffSocket]>;
  /**
   * Takes over a socket from the previous netd. The service must attach its listeners synchronously, or traffic is
   * lost. It must close a socket whose name it does not recognize.
   */
  adopt(name: string, socket: HandoffSocket): void;
  /** Opens the sockets that are not open yet. */
  listen(): Promise<void>;
  /** Closes the sockets. Returns the unfinished work for the next netd as a JSON value, or a promise of one. */
  close(): unknown;
  /** Resumes the work that `close` returned in the previous netd, which may be a different version. */
  resume(pending: unknown): void;
}

/** The services by name. The names must be the same in every version. */
export type NetdServices = Readonly<Record<string, NetdService>>;

/** The IPC messages that netd sends to its successor once the successor reports that it is ready. */
type HandoffMessage =
  | { readonly kind: 'socket'; readonly serviceName: string; readonly name: string }
  | { readonly kind: 'pending'; readonly pending: Readonly<Record<string, unknown>> };

/**
 * Passes all sockets and unfinished work to the successor. Both processes briefly read from the same sockets, and each
 * request reaches one of them.
 */
export async function handOff(services: NetdServices, successor: ChildProcess): Promise<void> {
  const send = (message: HandoffMessage, socket?: HandoffSocket) =>
    new Promise<void>((resolve, reject) =>
      successor.send(message, socket, undefined, (error) => (error === null ? resolve() : reject(error))),
    );
  for (const [serviceName, service] of Object.entries(services))
    for (const [name, socket] of service.sockets()) await send({ kind: 'socket', serviceName, name }, socket);
  const pending = await Promise.all(
    Object.entries(services).map(async ([serviceName, service]) => [serviceName, await service.close()]),
  );
  await send({ kind: 'pending', pending: Object.fromEntries(pending) });
}

/** Resolves when the services have received everything from the previous netd, or immediately if there is none. */
export async function takeOver(services: NetdServices): Promise<void> {
  if (!process.connected) return;
  const { promise, resolve } = Promise.withResolvers<void>();
  process.on('message', (message, socket) => {
    // Only `handOff` writes to this channel.
    const handoff = message as HandoffMessage;
    if (handoff.kind === 'socket') {
      const received = socket as HandoffSocket;
      const service = services[handoff.serviceName];
      if (service === undefined) received.close();
      else service.adopt(handoff.name, received);
      return;
    }
    for (const [service, pending] of Object.entries(handoff.pending)) services[service]?.resume(pending);
    resolve();
  });
  // The previous netd has exited, so its ports are free.
  process.once('disconnect', resolve);
  process.send?.('ready to take over', undefined, undefined, () => undefined);
  await promise;
}
