import type { LocalEngine } from '../../engine/index.ts';
import type { EngineHandlers } from '../engine-routes.ts';
import { apiError } from '../errors.ts';
import { parseFilters } from '../http/filters.ts';
import { json } from '../http/response.ts';
import { ContainerSizes } from './container-sizes.ts';
import { withVirtualSize } from './images.ts';
import type { LocalImages } from './local-images.ts';

const parts = ['container', 'image', 'volume', 'build-cache'] as const;
type Part = (typeof parts)[number];

/** From API 1.42 on an answer has only the parts that were asked for, and no size of a builder. */
const PARTS_BY_TYPE = 42;

/** What lies on the disk, and taking away containers that have ended. */
export function diskUsageHandlers(engine: LocalEngine, images: LocalImages): EngineHandlers {
  const usage = new DiskUsage(engine, images);
  return {
    'GET /system/df': async ({ query, apiMinor }) =>
      json(await usage.answer(apiMinor < PARTS_BY_TYPE ? parts : askedParts(query), apiMinor)),
    'POST /containers/prune': async ({ query, signal }) =>
      json(await engine.pruneContainers(parseFilters(query), signal)),
    // Nothing is built here, so that nothing is cached; `docker system prune` asks on its way.
    'POST /build/prune': () => json({ CachesDeleted: null, SpaceReclaimed: 0 }),
  };
}

function askedParts(query: URLSearchParams): readonly Part[] {
  const asked = query.getAll('type');
  const unknown = asked.find((type) => !parts.some((part) => part === type));
  if (unknown !== undefined) throw apiError('disk-usage-type', { type: unknown });
  return asked.length === 0 ? parts : parts.filter((part) => asked.includes(part));
}

/** Reads trees of the disk at most once at a time: who asks meanwhile gets the same answer. */
class DiskUsage {
  readonly #images: LocalImages;
  readonly #readers: Readonly<Record<'container' | 'volume', () => Promise<object>>>;
  readonly #underWay = new Map<string, Promise<object>>();

  constructor(engine: LocalEngine, images: LocalImages) {
    this.#images = images;
    // Not ended by one client's leaving: others may wait for the same.
    const { signal } = new AbortController();
    this.#readers = {
      container: async () => ({
        Containers: await new ContainerSizes(engine, images).list({ all: true, filters: {} }, signal),
      }),
      volume: async () => ({ Volumes: await engine.volumes.usage(signal) }),
    };
  }

  async answer(asked: readonly Part[], apiMinor: number): Promise<object> {
    const found: object[] = [];
    for (const part of asked) {
      if (part === 'image') found.push(this.#imagesFor(apiMinor));
      else if (part !== 'build-cache') found.push(await this.#once(part));
      else found.push({ BuildCache: [], ...(apiMinor < PARTS_BY_TYPE && { BuilderSize: 0 }) });
    }
    return Object.assign({}, ...found);
  }

  #imagesFor(apiMinor: number): object {
    const { LayersSize, Images } = this.#images.usage();
    return { LayersSize, Images: Images.map((image) => withVirtualSize(image, apiMinor)) };
  }

  #once(part: 'container' | 'volume'): Promise<object> {
    const underWay = this.#underWay.get(part);
    if (underWay !== undefined) return underWay;
    const reading = this.#readers[part]().finally(() => this.#underWay.delete(part));
    this.#underWay.set(part, reading);
    return reading;
  }
}
