import { existsSync } from 'node:fs';
import { chmod, chown, mkdir, rm, symlink } from 'node:fs/promises';
import { join, resolve as resolvePath } from 'node:path';
import { type Cancel, type Clock, type Log, messageOf, Semaphore } from '../../../base/index.ts';
import type { ContainerInspect } from '../../../engine/index.ts';
import { DOCKER_SOCKETS, SERVICE_NAME_LABEL, TASK_ID_LABEL, VIEWER_SOCKET_SOURCE } from '../../../model/index.ts';
import {
  findHelperProcesses,
  helperProgram,
  identify,
  isAlive,
  killNow,
  type ProcessIdentity,
  readIfExists,
  releaseHelper,
  startHelperProcess,
  waitUntilReady,
} from '../../../os/index.ts';
import type { NodeConfig } from '../../context.ts';
import { nodeError } from '../../errors.ts';
import { SOCKET_NAME, UPSTREAM_NAME } from './relay.ts';
import type { SocketUsers } from './socket-users.ts';

const sockets = {
  /** It has the same mode as the daemon's own socket. */
  mounted: { directory: 'api', mode: 0o660 },
  /** Any user of a container can connect. On the host, the mode of the directory protects it. */
  viewer: { directory: 'api-viewer', mode: 0o666 },
};
/** The kernel reports only the exit of a child, and the relay may be the child of an earlier daemon. */
const CHECK_INTERVAL_MS = 2_000;

export interface ContainerApiSocketOptions {
  /** The `mounted` socket gives full access, and the `viewer` socket is read-only. */
  readonly caller: keyof typeof sockets;
  /** The path of the daemon's listener for that caller. */
  readonly upstream: string;
  readonly configuration: Pick<NodeConfig, 'socket' | 'stateDirectory' | 'dockerSocketMount'>;
  /** The group that may use the socket. Defaults to the daemon's. */
  readonly groupId: number | undefined;
  readonly clock: Clock;
  readonly log: Log;
}

/**
 * An API socket for containers. They get one if they mount the Docker socket or the daemon's socket, and another one
 * through the label `ruche.api.role`.
 *
 * A bind mount refers to one inode, and a socket's inode is useless once its listener has closed. A relay process that
 * outlives the daemon therefore holds this socket. See docs/design/api.md#the-api-socket-in-containers.
 */
export class ContainerApiSocket {
  readonly path: string;
  readonly #options: ContainerApiSocketOptions;
  readonly #directory: string;
  readonly #sources: ReadonlySet<string>;
  readonly #mutex = new Semaphore(1);
  #relay: ProcessIdentity | undefined;
  #users: SocketUsers | undefined;
  /** Whether running containers may have mounted the socket of a relay that has exited. */
  #mayHaveStaleMounts = true;
  #cancelCheck: Cancel | undefined;

  constructor(options: ContainerApiSocketOptions) {
    const { socket, stateDirectory, dockerSocketMount } = options.configuration;
    this.#options = options;
    this.#directory = join(stateDirectory, sockets[options.caller].directory);
    this.path = join(this.#directory, SOCKET_NAME);
    const fullAccess = [resolvePath(socket), ...(dockerSocketMount === 'ruche' ? DOCKER_SOCKETS : [])];
    // The socket's own path is included for clients that recreate a container from its inspect output.
    this.#sources = new Set([this.path, ...(options.caller === 'viewer' ? [VIEWER_SOCKET_SOURCE] : fullAccess)]);
  }

  /** Returns the host path to mount for a bind mount's source. Starts the relay if the result is its socket. */
  readonly resolveBindSource = async (source: string): Promise<string> => {
    if (!source.startsWith('/') || !this.#sources.has(resolvePath(source))) return source;
    await this.#mutex.run(() => this.#ensureRelay());
    return this.path;
  };

  /** Adopts or replaces the relay of an earlier daemon, and keeps it running until `close`. */
  async open(users: SocketUsers): Promise<void> {
    this.#users = users;
    // Containers are recovered later, because restarting one can be slow and needs the node's networks.
    this.#scheduleCheck();
    if (existsSync(this.#directory)) await this.#mutex.run(() => this.#ensureRelay()).catch(this.#logFailure);
  }

  /** Stops the relay unless a container mounts its socket. */
  async close(): Promise<void> {
    const users = this.#users;
    this.#users = undefined;
    this.#cancelCheck?.();
    await this.#mutex.run(async () => {
      if (users === undefined || this.#relay === undefined) return;
      try {
        if ((await users.list(this.path)).length > 0) return;
      } catch (error) {
        this.#options.log.warn({ error: messageOf(error) }, 'failed to list containers; the API relay keeps running');
        return;
      }
      if (await isAlive(this.#relay)) killNow(this.#relay.pid);
      await rm(this.#directory, { recursive: true, force: true });
    });
  }

  #scheduleCheck(): void {
    if (this.#users === undefined) return;
    this.#cancelCheck = this.#options.clock.after(CHECK_INTERVAL_MS, () => {
      void this.#check()
        .catch(this.#logFailure)
        .then(() => this.#scheduleCheck());
    });
  }

  readonly #logFailure = (error: unknown): void =>
    this.#options.log.warn({ error: messageOf(error) }, 'failed to restore the API socket of containers; retrying');

  async #check(): Promise<void> {
    const users = this.#users;
    // The directory exists from the first mount until a daemon stops without any container that has the mount.
    if (users === undefined || (this.#relay === undefined && !existsSync(this.#directory))) return;
    await this.#mutex.run(() => this.#ensureRelay());
    if (!this.#mayHaveStaleMounts) return;
    this.#mayHaveStaleMounts = false;
    try {
      for (const container of await users.list(this.path))
        if (await hasStaleMount(container)) await this.#recover(users, container);
    } catch (error) {
      this.#mayHaveStaleMounts = true;
      throw error;
    }
  }

  /** A running container cannot get a new mount, so it must be replaced or restarted. */
  async #recover(users: SocketUsers, container: ContainerInspect): Promise<void> {
    const { log } = this.#options;
    const fields = { service: container.Config.Labels?.[SERVICE_NAME_LABEL], container: container.Name };
    if (container.Config.Labels?.[TASK_ID_LABEL] !== undefined) {
      log.warn(fields, 'the API socket of a task was lost; killing the task so that it is replaced');
      // A graceful stop could end with status 0, and the restart condition `on-failure` would not replace the task.
      await users.kill(container.Id);
    } else if (await users.restartIfAllowed(container))
      log.warn(fields, 'restarted a container that lost its API socket');
    else log.warn(fields, 'the API socket of a container was lost; restart the container');
  }

  async #ensureRelay(): Promise<void> {
    if (this.#relay !== undefined && (await isAlive(this.#relay))) return;
    const { caller, groupId } = this.#options;
    try {
      await mkdir(this.#directory, { recursive: true, mode: 0o700 });
      const upstream = join(this.#directory, UPSTREAM_NAME);
      await rm(upstream, { force: true });
      await symlink(this.#options.upstream, upstream);
      const [running] = existsSync(this.path) ? await findHelperProcesses('api-relay', this.#directory) : [];
      const relay = await identify(running ?? (await this.#startRelay()));
      await chmod(this.path, sockets[caller].mode);
      if (groupId !== undefined) await chown(this.path, -1, groupId);
      this.#relay = relay;
    } catch (cause) {
      throw nodeError('api-relay-failed', { path: this.path, reason: messageOf(cause), cause });
    }
  }

  async #startRelay(): Promise<number> {
    this.#mayHaveStaleMounts = true;
    // A Docker Engine creates a directory if it starts a container while the socket is missing.
    await rm(this.path, { recursive: true, force: true });
    const child = startHelperProcess(helperProgram('api-relay'), { args: [this.#directory], env: {}, detached: true });
    await waitUntilReady('api-relay', child);
    releaseHelper(child);
    return child.pid ?? 0;
  }
}

/** The kernel appends `//deleted` to the source of a bind mount whose file has been removed. */
async function hasStaleMount({ State }: ContainerInspect): Promise<boolean> {
  if (!State.Running) return false;
  return (await readIfExists(`/proc/${State.Pid}/mountinfo`))?.includes(`/${SOCKET_NAME}//deleted `) === true;
}
