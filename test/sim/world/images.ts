import type { ContainerCreate } from '../../../src/engine/index.ts';
import type { ContainerBehaviour, SimulatedEngine } from '../../support/engine/simulated/index.ts';
import { between, happens, streamOf } from '../virtual/index.ts';

/** What a container of each kind of image does. The tag is a version and changes nothing. */
export type ImageKind = 'steady' | 'stubborn' | 'checked' | 'flaky' | 'short' | 'batch' | 'broken' | 'missing';

export const imageKinds: readonly ImageKind[] = [
  'steady',
  'stubborn',
  'checked',
  'flaky',
  'short',
  'batch',
  'broken',
  'missing',
];

/** Versions that the registry has of each image. */
const VERSIONS = 9;

export function imageOf(kind: ImageKind, version: number): string {
  return `${kind}:${1 + (version % VERSIONS)}`;
}

export function kindOf(image: string): ImageKind | undefined {
  const name = image.split(':')[0];
  return imageKinds.find((kind) => kind === name);
}

/** Whether containers of the image run until they are stopped, so that a service of it comes to its number. */
export function runsOn(image: string): boolean {
  const kind = kindOf(image);
  return kind === 'steady' || kind === 'stubborn' || kind === 'checked';
}

/** Whether containers of the image come to a good end by themselves, sooner or later, so that a job of it is done at last. */
export function getsDone(image: string): boolean {
  const kind = kindOf(image);
  return kind === 'short' || kind === 'batch';
}

/** Whether no container of the image starts: without a delay a service of it would try ten times a second. */
export function runsNever(kind: ImageKind): boolean {
  return kind === 'broken' || kind === 'missing';
}

/** Puts all images but the missing one into the registry that the engine asks. */
export function fillRegistry(engine: SimulatedEngine): void {
  for (const kind of imageKinds) {
    if (kind === 'missing') continue;
    for (let version = 0; version < VERSIONS; version++) engine.registryImages.add(imageOf(kind, version));
  }
}

/** The behaviour of one container, the same in each run of the seed whatever else happens. */
export function behaviourOf(create: ContainerCreate, container: string, seed: number): ContainerBehaviour {
  const behaviour = imageBehaviour(create.Image, container, seed);
  if (!create.Healthcheck?.Test?.[0]?.startsWith('CMD') || behaviour.healthyAfterMs !== undefined) return behaviour;
  const random = streamOf(seed, `health of ${container}`);
  return { ...behaviour, healthyAfterMs: between(random, [100, 5_000]) };
}

function imageBehaviour(image: string, container: string, seed: number): ContainerBehaviour {
  const random = streamOf(seed, container);
  const stopMs = between(random, [5, 900]);
  switch (kindOf(image)) {
    case 'stubborn':
      return { ignoresStopSignal: true };
    case 'checked':
      return {
        stopMs,
        healthyAfterMs: between(random, [300, 3_000]),
        ...(happens(random, 0.2) ? { unhealthyAfterMs: between(random, [5_000, 60_000]) } : {}),
      };
    case 'flaky':
      return { stopMs, exitAfterMs: between(random, [200, 60_000]), exitCode: 1 + random.below(3) };
    case 'short':
      return { stopMs, exitAfterMs: between(random, [200, 20_000]), exitCode: 0 };
    case 'batch':
      return { stopMs, exitAfterMs: between(random, [200, 8_000]), exitCode: happens(random, 0.2) ? 1 : 0 };
    case 'broken':
      return { startError: 'exec: "nothing": executable file not found in $PATH' };
    default:
      return { stopMs };
  }
}
