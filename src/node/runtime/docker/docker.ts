import type { ApiEvent, EngineInfo } from '../../../api/index.ts';
import { createDockerProxy } from '../../../api/proxy/index.ts';
import { type Clock, sleep } from '../../../base/index.ts';
import {
  DockerEngine,
  DriverPlugin,
  type EngineAddress,
  EngineConnection,
  hangOf,
  jsonLines,
  parseEngineAddress,
} from '../../../engine/docker/index.ts';
import { Launcher } from '../../../engine/embedded/index.ts';
import type { EngineContext } from '../../context.ts';
import { ownerOf } from '../embedded/embedded.ts';
import type { NodeEngine } from '../node-engine.ts';
import type { RunShort } from '../node-networks.ts';
import { lackOfNetworks, relayedNetworks } from '../relayed-networks.ts';
import { dockerNetworks } from './docker-networks.ts';
import { EngineFacts } from './engine-info.ts';

/** The engine must say who it is within this time when the daemon starts. */
const CONNECT_TIMEOUT_MS = 15_000;
/** A question that was not answered within this time is asked again; who asks is told long before. */
const INFO_TIMEOUT_MS = 15_000;
/** Between two tries to follow the engine's events, while it is away. */
const RETRY_MS = 1_000;

/** Connects to a Docker Engine; refuses one that is too old or in swarm mode itself. */
export async function openDocker({ configuration, clock, log }: EngineContext): Promise<NodeEngine> {
  const address = parseEngineAddress(`unix://${configuration.dockerSocket}`);
  const owner = ownerOf(configuration.stateDirectory);
  const why = lackOfNetworks();
  if (why !== undefined) log.warn({ why }, 'no overlay networks, and published ports hide their clients');
  // First of all: an engine that starts at the same time asks for the driver of its networks before it serves anybody, for half a minute.
  const socket = `${configuration.runDirectory}/${owner}-driver.sock`;
  const driver = why === undefined ? { plugin: new DriverPlugin({ name: owner, socket }) } : { why };
  await driver.plugin?.listen();
  const engine = await connected(address).catch(async (error) => {
    await driver.plugin?.close();
    await driver.plugin?.remove();
    throw error;
  });
  // Clients that follow streams must not take the agent's place, nor the events' theirs.
  const forClients = new EngineConnection(address);
  const forUs = new EngineConnection(address);
  const closing = new AbortController();
  const askInfo = async (signal: AbortSignal, timeoutMs: number): Promise<EngineInfo> => {
    const call = { method: 'GET', path: '/info', timeoutMs, signal } as const;
    try {
      return (await forUs.call(call)) as EngineInfo; // the shape is the Engine API's
    } catch (error) {
      // An engine that went away may come back as another one.
      forUs.forgetVersions();
      throw error;
    }
  };
  const first = await askInfo(closing.signal, CONNECT_TIMEOUT_MS);
  const facts = new EngineFacts(first, {
    clock,
    ask: () => askInfo(closing.signal, INFO_TIMEOUT_MS),
    hang: (timeoutMs) => hangOf({ address: forUs.address, method: 'GET', path: '/info', timeoutMs }),
  });
  const launcher = new Launcher(`${configuration.runDirectory}/launcher`);
  await launcher.endFormer();
  const run: RunShort = (...program) => launcher.run(...program);
  const { runDirectory, publishAddresses } = configuration;
  const common = { engine, owner, runDirectory, publishAddresses, clock, log };
  const networks =
    driver.plugin === undefined
      ? relayedNetworks({ ...common, why: driver.why })
      : await dockerNetworks({ ...common, connection: forUs, plugin: driver.plugin, run });
  return {
    engine,
    archives: engine,
    apiBackend: createDockerProxy(forClients, { nameServerFor: networks.nameServerFor }),
    info: {
      info: (signal) => facts.current(signal),
      watchEvents: (listener) => {
        const stop = new AbortController();
        const signal = AbortSignal.any([stop.signal, closing.signal]);
        void followEvents(forUs, {
          clock,
          signal,
          listener,
          lost: (error) => log.debug({ error }, 'engine events interrupted'),
        });
        return () => stop.abort();
      },
    },
    components: [{ Name: 'Docker Engine', Version: String(first.ServerVersion ?? '') }],
    network: networks.network,
    useAttachments: networks.useAttachments,
    noteNoSwarm: networks.noteNoSwarm,
    close: async () => {
      closing.abort();
      await networks.close();
      await launcher.close();
      await Promise.all([engine.close(), forClients.close(), forUs.close()]);
    },
  };
}

function connected(address: EngineAddress): Promise<DockerEngine> {
  return DockerEngine.connect(new EngineConnection(address), AbortSignal.timeout(CONNECT_TIMEOUT_MS));
}

interface Following {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly listener: (event: ApiEvent) => void;
  readonly lost: (error: unknown) => void;
}

/** Passes the engine's events on until the signal ends it; comes back to an engine that went away. */
async function followEvents(connection: EngineConnection, { clock, signal, listener, lost }: Following): Promise<void> {
  while (!signal.aborted) {
    try {
      const call = { method: 'GET', path: '/events', timeoutMs: INFO_TIMEOUT_MS, signal } as const;
      const { body } = await connection.open(call);
      const source = { address: connection.address, what: 'GET /events' };
      for await (const event of jsonLines(source, body)) listener(event as unknown as ApiEvent); // the Engine API's own shape
    } catch (error) {
      if (!signal.aborted) lost(error);
    }
    await sleep(clock, RETRY_MS, signal);
  }
}
