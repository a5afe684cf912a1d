import type { ContainerCreate } from '../../../src/engine/index.ts';
import type { ImagePin } from '../../../src/model/index.ts';
import type { ContainerBehavior, SimulatedEngine } from '../../support/engine/simulated/index.ts';
import { randomBetween, randomStream, withProbability } from '../virtual/index.ts';

/** Determines how a container behaves. The image tag is only a version and does not affect behavior. */
export type ImageKind =
  'steady' | 'stubborn' | 'checked' | 'flaky' | 'doomed' | 'short' | 'long' | 'batch' | 'broken' | 'missing';

const imageKinds: readonly ImageKind[] = [
  'steady',
  'stubborn',
  'checked',
  'flaky',
  'doomed',
  'short',
  'long',
  'batch',
  'broken',
  'missing',
];

/** Number of versions of each image in the registry. */
const VERSIONS = 9;

/** The last version also has a digest, as the docker CLI writes it. */
export function imageReference(kind: ImageKind, version: number): string {
  const tag = imageTag(kind, version);
  return version % VERSIONS === VERSIONS - 1 ? `${tag}@sha256:${'9'.repeat(64)}` : tag;
}

function imageTag(kind: ImageKind, version: number): string {
  return `${kind}:${1 + (version % VERSIONS)}`;
}

/**
 * Returns the pin of a tag that the API resolves before it writes. These tags never move. The leader resolves the
 * others, which move all the time.
 */
export function fixedPin(image: string): ImagePin | undefined {
  const version = /:([12])$/.exec(image)?.[1];
  return version === undefined ? undefined : { Source: 'registry', Digest: `sha256:${version.repeat(64)}` };
}

export function imageKindOf(image: string): ImageKind | undefined {
  const name = image.split(':')[0];
  return imageKinds.find((kind) => kind === name);
}

/** Returns whether containers of the image run until stopped, so that a service can reach its replica count. */
export function isLongRunning(image: string): boolean {
  const kind = imageKindOf(image);
  return kind === 'steady' || kind === 'stubborn' || kind === 'checked';
}

/** Returns whether containers of the image eventually exit successfully, so that a job can complete. */
export function runsToCompletion(image: string): boolean {
  const kind = imageKindOf(image);
  return kind === 'short' || kind === 'long' || kind === 'batch';
}

/**
 * Returns whether containers of this kind always fail to start. Without a restart delay, a service would retry ten
 * times per second.
 */
export function neverStarts(kind: ImageKind): boolean {
  return kind === 'broken' || kind === 'missing';
}

/** Adds every image except `missing` to the engine's registry. */
export function fillRegistry(engine: SimulatedEngine): void {
  for (const kind of imageKinds) {
    if (kind === 'missing') continue;
    for (let version = 0; version < VERSIONS; version++) engine.registryImages.add(imageTag(kind, version));
  }
}

/**
 * Returns the behavior of one container. It depends on the seed and the container, but not on other events in the run.
 */
export function containerBehavior(create: ContainerCreate, container: string, seed: number): ContainerBehavior {
  const behavior = imageBehavior(create.Image, container, seed);
  if (!create.Healthcheck?.Test?.[0]?.startsWith('CMD') || behavior.healthyAfterMs !== undefined) return behavior;
  const random = randomStream(seed, `health of ${container}`);
  return { ...behavior, healthyAfterMs: randomBetween(random, [100, 5_000]) };
}

function imageBehavior(image: string, container: string, seed: number): ContainerBehavior {
  const random = randomStream(seed, container);
  const stopMs = randomBetween(random, [5, 900]);
  switch (imageKindOf(image)) {
    case 'stubborn':
      return { ignoresStopSignal: true };
    case 'checked':
      return {
        stopMs,
        healthyAfterMs: randomBetween(random, [300, 3_000]),
        ...(withProbability(random, 0.2) ? { unhealthyAfterMs: randomBetween(random, [5_000, 60_000]) } : {}),
      };
    case 'flaky':
      return { stopMs, exitAfterMs: randomBetween(random, [200, 60_000]), exitCode: 1 + random.below(3) };
    case 'doomed':
      // With a health check, some containers are ready before they exit.
      return { stopMs, exitAfterMs: 3_000, exitCode: 1, healthyAfterMs: randomBetween(random, [100, 9_000]) };
    case 'short':
      return { stopMs, exitAfterMs: randomBetween(random, [200, 20_000]), exitCode: 0 };
    case 'long':
      // It outlasts a failover.
      return { stopMs, exitAfterMs: 60_000, exitCode: 0 };
    case 'batch':
      return {
        stopMs,
        exitAfterMs: randomBetween(random, [200, 8_000]),
        exitCode: withProbability(random, 0.2) ? 1 : 0,
      };
    case 'broken':
      return { startError: 'exec: "nothing": executable file not found in $PATH' };
    default:
      return { stopMs };
  }
}
