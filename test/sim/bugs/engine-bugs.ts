import type { ContainerInspect, Engine } from '../../../src/engine/index.ts';
import type { Bug } from './bug.ts';

/** An engine, with some of its calls replaced. */
function engineWith(engine: Engine, calls: Partial<Engine>): Engine {
  return {
    kind: engine.kind,
    startParallelism: engine.startParallelism,
    describe: (signal) => engine.describe(signal),
    findImage: (reference, signal) => engine.findImage(reference, signal),
    pullImage: (reference, options) => engine.pullImage(reference, options),
    createContainer: (name, create, options) => engine.createContainer(name, create, options),
    startContainer: (id, signal) => engine.startContainer(id, signal),
    stopContainer: (id, graceMs, signal) => engine.stopContainer(id, graceMs, signal),
    removeContainer: (id, signal) => engine.removeContainer(id, signal),
    inspectContainer: (idOrName, signal) => engine.inspectContainer(idOrName, signal),
    listContainers: (label, signal) => engine.listContainers(label, signal),
    watch: (signal) => engine.watch(signal),
    logs: (id, options, signal) => engine.logs(id, options, signal),
    close: () => engine.close(),
    ...calls,
  };
}

function asRunning(container: ContainerInspect): ContainerInspect {
  return { ...container, State: { ...container.State, Status: 'running', Running: true } };
}

/** An engine whose containers are looked at by this. */
function lookedAt(engine: Engine, look: (container: ContainerInspect) => ContainerInspect): Engine {
  return engineWith(engine, {
    inspectContainer: async (idOrName, signal) => {
      const found = await engine.inspectContainer(idOrName, signal);
      return found === undefined ? undefined : look(found);
    },
    listContainers: async (label, signal) => (await engine.listContainers(label, signal)).map(look),
  });
}

/** A container of one health is taken for healthy. */
function healthyInstead(status: 'starting' | 'unhealthy') {
  return (container: ContainerInspect): ContainerInspect =>
    container.State.Health?.Status === status
      ? { ...container, State: { ...container.State, Health: { Status: 'healthy' } } }
      : container;
}

function withoutError(container: ContainerInspect): ContainerInspect {
  return { ...container, State: { ...container.State, ExitCode: 0 } };
}

/** Bugs of an agent's dealings with its engine, and of the engine itself. */
export const engineBugs: readonly Bug[] = [
  {
    name: 'deaf-stop',
    about: 'containers are not stopped, though the engine says so',
    turmoilMs: 30_000,
    seams: () => ({ engine: (engine) => engineWith(engine, { stopContainer: () => Promise.resolve() }) }),
  },
  {
    name: 'forgotten-containers',
    about: 'after a restart the agent finds none of its containers again',
    turmoilMs: 30_000,
    seams: () => ({ engine: (engine) => engineWith(engine, { listContainers: () => Promise.resolve([]) }) }),
  },
  {
    name: 'unremoved-containers',
    about: 'ended containers are never removed',
    turmoilMs: 30_000,
    seams: () => ({ engine: (engine) => engineWith(engine, { removeContainer: () => Promise.resolve() }) }),
  },
  {
    name: 'unnoticed-end',
    about: 'a container that has ended is taken for running',
    turmoilMs: 30_000,
    seams: () => ({
      engine: (engine) => lookedAt(engine, (found) => (found.State.Status === 'exited' ? asRunning(found) : found)),
    }),
  },
  {
    name: 'forgiven-failure',
    about: 'a container that failed is taken for one that ended well',
    seams: () => ({ engine: (engine) => lookedAt(engine, withoutError) }),
  },
  {
    name: 'unchecked-start',
    about: 'a task is reported running as soon as its container has started, whatever its health check will say',
    seams: () => ({ engine: (engine) => lookedAt(engine, healthyInstead('starting')) }),
  },
  {
    name: 'ignored-health',
    about: 'a container that has turned unhealthy is left alone',
    seed: 2,
    seams: () => ({ engine: (engine) => lookedAt(engine, healthyInstead('unhealthy')) }),
  },
];
