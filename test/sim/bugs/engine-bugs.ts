import type { ContainerInspect, Engine } from '../../../src/engine/index.ts';
import type { Bug } from './bug.ts';

/** Wraps an engine and overrides some of its methods. */
function engineWith(engine: Engine, overrides: Partial<Engine>): Engine {
  return {
    kind: engine.kind,
    startParallelism: engine.startParallelism,
    describe: (signal) => engine.describe(signal),
    findImage: (reference, signal) => engine.findImage(reference, signal),
    findVolume: (name, signal) => engine.findVolume(name, signal),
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
    ...overrides,
  };
}

function asRunning(container: ContainerInspect): ContainerInspect {
  return { ...container, State: { ...container.State, Status: 'running', Running: true } };
}

/** Wraps an engine so that inspect and list results pass through `transform`. */
function mapInspections(engine: Engine, transform: (container: ContainerInspect) => ContainerInspect): Engine {
  return engineWith(engine, {
    inspectContainer: async (idOrName, signal) => {
      const found = await engine.inspectContainer(idOrName, signal);
      return found === undefined ? undefined : transform(found);
    },
    listContainers: async (label, signal) => (await engine.listContainers(label, signal)).map(transform),
  });
}

/** Reports containers with the given health status as healthy. */
function reportAsHealthy(status: 'starting' | 'unhealthy') {
  return (container: ContainerInspect): ContainerInspect =>
    container.State.Health?.Status === status
      ? { ...container, State: { ...container.State, Health: { Status: 'healthy' } } }
      : container;
}

function withZeroExitCode(container: ContainerInspect): ContainerInspect {
  return { ...container, State: { ...container.State, ExitCode: 0 } };
}

/** Bugs in the container engine and in the agent's use of it. */
export const engineBugs: readonly Bug[] = [
  {
    name: 'ignored-stop',
    description: 'the engine reports success without stopping the container',
    faultPhaseMs: 30_000,
    seams: () => ({ engine: (engine) => engineWith(engine, { stopContainer: () => Promise.resolve() }) }),
  },
  {
    name: 'ignored-pin',
    description: 'a container is created from its tag instead of the pinned digest',
    seams: () => ({
      engine: (engine) =>
        engineWith(engine, {
          createContainer: async (name, create, options) => {
            const Image = create.Image.replace(/@.*/, '');
            await engine.pullImage(Image, options);
            return engine.createContainer(name, { ...create, Image }, options);
          },
        }),
    }),
  },
  {
    name: 'forgotten-containers',
    description: 'the agent does not find its containers after a restart',
    faultPhaseMs: 30_000,
    seams: () => ({ engine: (engine) => engineWith(engine, { listContainers: () => Promise.resolve([]) }) }),
  },
  {
    name: 'unremoved-containers',
    description: 'exited containers are never removed',
    faultPhaseMs: 30_000,
    seams: () => ({ engine: (engine) => engineWith(engine, { removeContainer: () => Promise.resolve() }) }),
  },
  {
    name: 'missed-exit',
    description: 'an exited container is reported as running',
    faultPhaseMs: 30_000,
    seams: () => ({
      engine: (engine) =>
        mapInspections(engine, (found) => (found.State.Status === 'exited' ? asRunning(found) : found)),
    }),
  },
  {
    name: 'masked-exit-code',
    description: 'a failed container is reported with exit code 0',
    seams: () => ({ engine: (engine) => mapInspections(engine, withZeroExitCode) }),
  },
  {
    name: 'running-before-healthy',
    description: 'a task is reported running as soon as its container starts, without waiting for the health check',
    seams: () => ({ engine: (engine) => mapInspections(engine, reportAsHealthy('starting')) }),
  },
  {
    name: 'ignored-health',
    description: 'an unhealthy container is left running',
    seed: 1,
    seams: () => ({ engine: (engine) => mapInspections(engine, reportAsHealthy('unhealthy')) }),
  },
];
