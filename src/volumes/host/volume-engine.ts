/** Adapts the embedded engine and a Docker Engine to one interface for working with their volumes. */
import { addAbortSignal } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { FrameParser, frameStreams } from '../../base/index.ts';
import { type EngineConnection, encodePathSegment } from '../../engine/docker/index.ts';
import type { LocalEngine, LocalVolume, OutputFrame, ProcessStream } from '../../engine/index.ts';
import type { ContainerCommand, ContainerId } from '../../model/index.ts';
import { failed } from '../errors.ts';

/** An item of `GET /containers/json`. */
export interface ListedContainer {
  readonly Id: ContainerId;
  readonly Labels?: Readonly<Record<string, string>> | null;
  readonly Mounts: ReadonlyArray<{
    readonly Name?: string;
    readonly Source?: string;
    readonly Destination?: string;
    readonly RW?: boolean;
  }>;
}

/** What the operations on volumes need from an engine, in addition to `Engine`. */
export interface VolumeEngine {
  list(signal: AbortSignal): Promise<readonly LocalVolume[]>;
  /** Lists the volumes with their `UsageData`. It may omit those that have no known size. */
  usage(signal: AbortSignal): Promise<readonly LocalVolume[]>;
  mountPoint(name: string, signal: AbortSignal): Promise<string>;
  /** Returns the directory that a local volume has or will have. Only the embedded engine accepts a link there. */
  readonly dataPath?: (name: string) => string;
  /** Returns the plugin that has a volume which the engine does not know. A Docker Engine asks its plugins by itself. */
  readonly findPlugin?: (name: string) => Promise<string | undefined>;
  create(name: string, labels: Readonly<Record<string, string>>): Promise<void>;
  /** Succeeds if the volume does not exist. */
  remove(name: string): Promise<void>;
  /** Lists the containers that mount a volume, whether or not they run. */
  containersOf(volume: string): Promise<readonly ListedContainer[]>;
  listContainers(): Promise<readonly ListedContainer[]>;
  /** Returns a tar archive of a path in a container. */
  readPath(id: ContainerId, path: string, signal: AbortSignal): Promise<AsyncIterable<Uint8Array>>;
  findContainer(id: string): Promise<ListedContainer | undefined>;
  pause(id: ContainerId): Promise<void>;
  unpause(id: ContainerId): Promise<void>;
  /** Returns a command that unpauses a container without this daemon, if the engine has one. */
  resumeCommand(id: ContainerId): readonly string[] | undefined;
  /**
   * Runs a command in a container, yields its output with back pressure, and returns its exit code.
   *
   * @param input The standard input. The caller must abort the signal if it throws, and must check that it was read to its end.
   */
  exec(
    id: ContainerId,
    command: ContainerCommand,
    signal: AbortSignal,
    input?: AsyncIterable<Uint8Array>,
  ): AsyncGenerator<OutputFrame, number>;
}

const attached = { AttachStdout: true, AttachStderr: true };

export function embeddedVolumeEngine(engine: LocalEngine): VolumeEngine {
  const { volumes } = engine;
  return {
    list: async () => volumes.list(new Map()),
    usage: (signal) => volumes.usage(signal),
    mountPoint: async (name) => volumes.inspect(name).Mountpoint,
    dataPath: (name) => volumes.dataPath(name),
    findPlugin: (name) => volumes.findPlugin(name),
    create: async (name, labels) => void (await volumes.create({ name, driver: 'local', options: {}, labels })),
    remove: (name) => volumes.remove(name, { force: true }),
    // The Engine API defines this shape.
    containersOf: async (volume) =>
      engine.listContainerSummaries({ all: true, filters: { volume: [volume] } }) as unknown as ListedContainer[],
    listContainers: async () =>
      engine.listContainerSummaries({ all: true, filters: {} }) as unknown as ListedContainer[],
    readPath: async (id, path, signal) => (await engine.readPath(id, path, signal)).archive,
    findContainer: async (id) =>
      (engine.listContainerSummaries({ all: true, filters: { id: [id] } }) as unknown as ListedContainer[])[0],
    pause: (id) => engine.pauseContainer(id),
    unpause: (id) => engine.unpauseContainer(id),
    resumeCommand: (id) => engine.resumeCommand(id),
    async *exec(id, command, signal, input) {
      const stream = await engine.startExec(
        await engine.createExec(id, { ...command, ...attached, AttachStdin: input !== undefined }, signal),
        signal,
      );
      let hasExited = false;
      // The process may be gone already, and the caller has a better error than that.
      const kill = () => void Promise.allSettled([stream.kill()]);
      signal.addEventListener('abort', kill);
      try {
        signal.throwIfAborted();
        // A failure to write means that the process has exited, and its exit code says why.
        if (input !== undefined) void Promise.allSettled([feed(stream, input)]);
        yield* stream.output;
        const exitCode = await stream.exitCode;
        hasExited = true;
        return exitCode;
      } finally {
        signal.removeEventListener('abort', kill);
        if (!hasExited) kill();
        stream.close();
      }
    },
  };
}

async function feed(stream: ProcessStream, input: AsyncIterable<Uint8Array>): Promise<void> {
  for await (const chunk of input) await stream.write(chunk);
  stream.endInput();
}

const DOCKER_TIMEOUT_MS = 60_000;
/** The time limit for measuring or removing a volume in a Docker Engine. It is long because both visit every file. */
const DOCKER_TREE_TIMEOUT_MS = 30 * 60_000;

/** A program for Node.js that sends the HTTP request in its argument. A host need not have the docker CLI or curl. */
const SEND_REQUEST = 'http.request(JSON.parse(process.argv[1]), () => process.exit()).end()';

/** The casts in this function follow the Engine API. */
export function dockerVolumeEngine(connection: EngineConnection): VolumeEngine {
  const never = new AbortController().signal;
  type Call = Parameters<EngineConnection['call']>[0];
  const call = async <T>(method: Call['method'], path: string, options: Partial<Call> = {}) =>
    (await connection.call({ method, path, timeoutMs: DOCKER_TIMEOUT_MS, signal: never, ...options })) as T;
  const volumePath = (name: string) => `/volumes/${encodePathSegment(name)}`;
  type Listing = { readonly Volumes: readonly LocalVolume[] | null };
  return {
    list: async (signal) => (await call<Listing>('GET', '/volumes', { signal })).Volumes ?? [],
    async usage(signal) {
      const options = { query: { type: 'volume' }, timeoutMs: DOCKER_TREE_TIMEOUT_MS, signal };
      return (await call<Listing>('GET', '/system/df', options)).Volumes ?? [];
    },
    mountPoint: async (name, signal) => (await call<LocalVolume>('GET', volumePath(name), { signal })).Mountpoint,
    create: (Name, Labels) => call('POST', '/volumes/create', { body: { Name, Driver: 'local', Labels } }),
    remove: (name) => call('DELETE', volumePath(name), { query: { force: 'true' }, timeoutMs: DOCKER_TREE_TIMEOUT_MS }),
    containersOf: (volume) =>
      call('GET', '/containers/json', { query: { all: 'true', filters: JSON.stringify({ volume: [volume] }) } }),
    listContainers: () => call('GET', '/containers/json', { query: { all: 'true' } }),
    async readPath(id, path, signal) {
      const request = { method: 'GET', path: `/containers/${id}/archive`, query: { path } } as const;
      return (await connection.open({ ...request, timeoutMs: DOCKER_TIMEOUT_MS, signal })).body;
    },
    async findContainer(id) {
      const query = { all: 'true', filters: JSON.stringify({ id: [id] }) };
      return (await call<ListedContainer[]>('GET', '/containers/json', { query }))[0];
    },
    pause: (id) => call('POST', `/containers/${id}/pause`),
    unpause: (id) => call('POST', `/containers/${id}/unpause`),
    resumeCommand(id) {
      const [, socketPath] = /^unix:\/\/(.+)$/.exec(connection.address) ?? [];
      if (socketPath === undefined) return undefined;
      const request = { socketPath, method: 'POST', path: `/containers/${id}/unpause` };
      return [process.execPath, '--eval', SEND_REQUEST, JSON.stringify(request)];
    },
    async *exec(id, command, signal, input) {
      const { Id } = await call<{ Id: string }>('POST', `/containers/${id}/exec`, {
        body: { ...command, ...attached, AttachStdin: input !== undefined },
        signal,
      });
      const start = { method: 'POST', path: `/exec/${Id}/start`, body: { Detach: false, Tty: false } } as const;
      const body =
        input === undefined
          ? (await connection.open({ ...start, timeoutMs: DOCKER_TIMEOUT_MS, signal })).body
          : startWithInput(connection, start, input, signal);
      const parser = new FrameParser();
      for await (const chunk of body)
        for (const { stream, payload } of parser.push(chunk))
          yield { stream: stream === frameStreams.stdout ? 'stdout' : 'stderr', bytes: payload };
      const { ExitCode } = await call<{ ExitCode: number | null }>('GET', `/exec/${Id}/json`, { signal });
      if (ExitCode === null || !parser.isAtBoundary) throw failed("the engine has cut off the command's output");
      return ExitCode;
    },
  };
}

/** Starts an exec on a connection that carries its input too, and yields its multiplexed output. */
async function* startWithInput(
  connection: EngineConnection,
  start: { readonly method: string; readonly path: string; readonly body: object },
  input: AsyncIterable<Uint8Array>,
  signal: AbortSignal,
): AsyncGenerator<Buffer> {
  const headers = { connection: 'Upgrade', upgrade: 'tcp', 'content-type': 'application/json' };
  const reply = await connection.upgrade({ ...start, headers, body: Buffer.from(JSON.stringify(start.body)), signal });
  if (reply.kind === 'response') {
    reply.response.destroy();
    throw failed(`the engine has refused to run the command, with status ${reply.response.statusCode}`);
  }
  const socket = addAbortSignal(signal, reply.socket);
  void Promise.allSettled([pipeline(input, socket)]);
  try {
    yield reply.head;
    yield* socket;
  } catch (error) {
    // The engine resets the connection if the process exits with unread input. Its exit code says why.
    const isReset = error instanceof Error && 'code' in error && ['EPIPE', 'ECONNRESET'].includes(String(error.code));
    if (!isReset) throw error;
  } finally {
    socket.destroy();
  }
}
