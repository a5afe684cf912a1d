import { once } from 'node:events';
import { renameSync, statSync, unwatchFile, watchFile } from 'node:fs';
import { createServer, type Server, type Socket } from 'node:net';
import { type Channel, messageOf } from '../../base/index.ts';
import { type ChildProcess, type HelperProgram, releaseHelper, waitUntilReady } from '../../os/index.ts';
import type { Resolver } from '../dns/resolver.ts';
import type { DnsServer } from '../dns/server.ts';
import type { PortBinder } from '../ports/port-binder.ts';
import { handOff, type NetdServices, takeOver } from './handoff.ts';
import { type NetdReply, type NetdRequest, socketChannel, startNetd } from './protocol.ts';

/** The interval at which netd checks that its socket file is still in place. */
const SOCKET_CHECK_INTERVAL_MS = 1_000;
/** After a handoff, open client connections are served for at most this long. */
const LINGER_MS = 10_000;

export interface NetdServerOptions {
  /** The path of the Unix socket that daemons connect to. */
  readonly path: string;
  /** The ID of the program version that this process is running. */
  readonly program: string;
  /** Receives the records that daemons send. */
  readonly resolver: Resolver;
  readonly dns: DnsServer;
  readonly ports: PortBinder;
}

/**
 * The server in netd, the process that serves a node's tasks whether or not a daemon is running. Daemons connect to
 * send updates, and without a daemon netd keeps using its last state. It exits after a successor has taken over, or
 * when its socket file is removed or replaced.
 */
export class NetdServer {
  readonly #options: NetdServerOptions;
  readonly #services: NetdServices;
  readonly #server: Server;
  readonly #daemons = new Map<Socket, Channel<NetdReply, NetdRequest>>();
  #takenOver: Promise<void> | undefined;
  #hasSuccessor = false;

  constructor(options: NetdServerOptions) {
    this.#options = options;
    // Add a service here if it must keep running without a daemon.
    this.#services = { dns: options.dns, ports: options.ports };
    this.#server = createServer((socket) => this.#serve(socket));
  }

  /** Resolves when daemons can connect. */
  async listen(): Promise<void> {
    const { path } = this.#options;
    // Closing a server unlinks the path that it was bound to. Bind to a temporary name, because `path` may belong to a
    // successor by then.
    const temporaryPath = `${path}.${process.pid}`;
    await once(this.#server.listen(temporaryPath), 'listening');
    renameSync(temporaryPath, path);
    const { ino } = statSync(path);
    watchFile(path, { interval: SOCKET_CHECK_INTERVAL_MS }, (stats) => {
      if (stats.ino !== ino && !this.#hasSuccessor) process.exit();
    });
  }

  /** Sends a log entry to the connected daemons, if any. */
  log(fields: Readonly<Record<string, unknown>>, message: string): void {
    for (const channel of this.#daemons.values()) channel.post({ kind: 'log', fields, message });
  }

  #serve(socket: Socket): void {
    const channel = socketChannel<NetdReply, NetdRequest>(socket);
    this.#daemons.set(socket, channel);
    // Errors occur when a daemon is killed, and can be ignored.
    socket.on('error', () => undefined);
    socket.on('close', () => this.#daemons.delete(socket));
    let queue: Promise<unknown> = Promise.resolve();
    channel.listen((request) => {
      queue = queue
        .then(() => this.#handleRequest(request))
        .then(
          (portsInUse) => channel.post({ kind: 'done', portsInUse }),
          (error: unknown) => channel.post({ kind: 'done', error: messageOf(error) }),
        );
    });
    channel.post({ kind: 'hello', program: this.#options.program });
  }

  /** Executes a request and returns the ports that could not be bound. */
  async #handleRequest(request: NetdRequest): Promise<readonly string[]> {
    switch (request.kind) {
      case 'update-records':
        this.#options.resolver.update(request);
        return [];
      case 'bind-ports':
        // Set the relay before any client can connect.
        this.#options.ports.setRelayConfig(request.relay);
        await this.#takeOver();
        return this.#options.ports.bindPorts(request.ports, request.addresses);
      case 'listen':
        await this.#takeOver();
        for (const service of Object.values(this.#services)) await service.listen();
        return [];
      case 'ping':
        return [];
      case 'start-successor':
        await this.#startSuccessor(request.program);
        return [];
    }
  }

  #takeOver(): Promise<void> {
    this.#takenOver ??= takeOver(this.#services);
    return this.#takenOver;
  }

  async #startSuccessor(program: HelperProgram): Promise<void> {
    this.#hasSuccessor = true;
    const successor = startNetd(program, this.#options.path);
    await waitUntilReady('netd', successor);
    // If the successor exits during the handoff, the daemon cannot connect. It then kills this process too and starts a
    // new netd.
    void this.#retire(successor);
  }

  async #retire(successor: ChildProcess): Promise<void> {
    await once(successor, 'message');
    await this.#takeOver();
    await handOff(this.#services, successor);
    releaseHelper(successor);
    unwatchFile(this.#options.path);
    this.#server.close();
    for (const socket of this.#daemons.keys()) socket.destroy();
    setTimeout(() => process.exit(), LINGER_MS).unref();
  }
}
