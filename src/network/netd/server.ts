import { once } from 'node:events';
import { renameSync, statSync, unwatchFile, watchFile } from 'node:fs';
import { createServer, type Server, type Socket } from 'node:net';
import { type Line, messageOf } from '../../base/index.ts';
import { type ChildProcess, type HelperProgram, releaseHelper, waitUntilReady } from '../../os/index.ts';
import type { Resolver } from '../dns/resolver.ts';
import type { NameServer } from '../dns/server.ts';
import type { PortHolder } from '../ports/port-binder.ts';
import { type Duties, passOn, takeOver } from './handoff.ts';
import { lineOver, type Order, type Reply, startNetd } from './protocol.ts';

/** How often it looks whether daemons can still find it, ms. */
const LOOK_MS = 1_000;
/** Connections that clients keep open are closed so long after another took over, ms. */
const LINGER_MS = 10_000;

export interface KeeperOptions {
  /** Where daemons connect. */
  readonly path: string;
  /** The name of the program that it runs. */
  readonly program: string;
  /** Learns what daemons tell. */
  readonly resolver: Resolver;
  readonly names: NameServer;
  readonly ports: PortHolder;
}

/**
 * The process that serves a node's tasks whether a daemon runs or not. Daemons connect and tell it what is new; without one it goes on with what
 * it knows. It ends when another has taken over, and when its socket is no longer where daemons look for it.
 */
export class Keeper {
  readonly #options: KeeperOptions;
  readonly #duties: Duties;
  readonly #server: Server;
  readonly #daemons = new Map<Socket, Line<Reply, Order>>();
  #taken: Promise<void> | undefined;
  #hasSuccessor = false;

  constructor(options: KeeperOptions) {
    this.#options = options;
    // Whatever else is to go on without a daemon becomes another duty here.
    this.#duties = { names: options.names, ports: options.ports };
    this.#server = createServer((socket) => this.#serve(socket));
  }

  /** Resolves when daemons can connect. */
  async listen(): Promise<void> {
    const { path } = this.#options;
    // Who closes a socket removes the file that it made: at `path` that may be a successor's by then.
    const made = `${path}.${process.pid}`;
    await once(this.#server.listen(made), 'listening');
    renameSync(made, path);
    const { ino } = statSync(path);
    watchFile(path, { interval: LOOK_MS }, (now) => {
      if (now.ino !== ino && !this.#hasSuccessor) process.exit();
    });
  }

  /** Tells the daemon, if there is one. */
  note(facts: Readonly<Record<string, unknown>>, event: string): void {
    for (const line of this.#daemons.values()) line.post({ kind: 'note', facts, event });
  }

  #serve(socket: Socket): void {
    const line = lineOver<Reply, Order>(socket);
    this.#daemons.set(socket, line);
    // Of a daemon that was killed.
    socket.on('error', () => undefined);
    socket.on('close', () => this.#daemons.delete(socket));
    let before: Promise<unknown> = Promise.resolve();
    line.listen((order) => {
      before = before
        .then(() => this.#obey(order))
        .then(
          (taken) => line.post({ kind: 'done', taken }),
          (error: unknown) => line.post({ kind: 'done', error: messageOf(error) }),
        );
    });
    line.post({ kind: 'hello', program: this.#options.program });
  }

  /** Gives the ports that it could not hold. */
  async #obey(order: Order): Promise<readonly string[]> {
    switch (order.kind) {
      case 'know-names':
        this.#options.resolver.know(order);
        return [];
      case 'keep-ports':
        // Before there may be clients.
        this.#options.ports.lead(order.relay);
        await this.#takeOver();
        return this.#options.ports.keep(order.ports, order.addresses);
      case 'hold':
        await this.#takeOver();
        for (const duty of Object.values(this.#duties)) await duty.hold();
        return [];
      case 'make-successor':
        await this.#makeSuccessor(order.program);
        return [];
    }
  }

  #takeOver(): Promise<void> {
    this.#taken ??= takeOver(this.#duties);
    return this.#taken;
  }

  async #makeSuccessor(program: HelperProgram): Promise<void> {
    this.#hasSuccessor = true;
    const successor = startNetd(program, this.#options.path);
    await waitUntilReady('netd', successor);
    // Should the successor end before it has all, the daemon finds nobody, ends this one as well and begins anew.
    void this.#retire(successor);
  }

  async #retire(successor: ChildProcess): Promise<void> {
    await once(successor, 'message');
    await this.#takeOver();
    await passOn(this.#duties, successor);
    releaseHelper(successor);
    unwatchFile(this.#options.path);
    this.#server.close();
    for (const socket of this.#daemons.keys()) socket.destroy();
    setTimeout(() => process.exit(), LINGER_MS).unref();
  }
}
