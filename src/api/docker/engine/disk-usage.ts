import type { LocalEngine } from '../../../engine/index.ts';
import type { EngineHandlers } from '../../engine-routes.ts';
import { apiError } from '../../errors.ts';
import { parseFilters } from '../../http/filters.ts';
import { json } from '../../http/response.ts';
import { ContainerSizes } from './container-sizes.ts';
import { withVirtualSize } from './images.ts';
import type { LocalImages } from './local-images.ts';

const usageTypes = ['container', 'image', 'volume', 'build-cache'] as const;
type UsageType = (typeof usageTypes)[number];

/** Since API 1.42, the response contains only the requested types and no `BuilderSize`. */
const TYPE_FILTER_API_MINOR = 42;

/** Handlers for disk usage and for pruning stopped containers and the build cache. */
export function diskUsageHandlers(engine: LocalEngine, images: LocalImages): EngineHandlers {
  const usage = new DiskUsage(engine, images);
  return {
    'GET /system/df': async ({ query, apiMinor }) =>
      json(await usage.report(apiMinor < TYPE_FILTER_API_MINOR ? usageTypes : requestedTypes(query), apiMinor)),
    'POST /containers/prune': async ({ query, signal }) =>
      json(await engine.pruneContainers(parseFilters(query), signal)),
    'POST /build/prune': async ({ query }) => {
      if (Number(query.get('min-free-space')))
        throw apiError('embedded-engine-unsupported', { what: 'min-free-space' });
      const limits = ['keep-storage', 'reserved-space', 'max-used-space'].map((name) => Number(query.get(name)) || 0);
      return json(await images.pruneBuildCache(parseFilters(query), Math.max(...limits)));
    },
  };
}

function requestedTypes(query: URLSearchParams): readonly UsageType[] {
  const requested = query.getAll('type');
  const unknown = requested.find((type) => !usageTypes.some((usageType) => usageType === type));
  if (unknown !== undefined) throw apiError('disk-usage-type', { type: unknown });
  return requested.length === 0 ? usageTypes : usageTypes.filter((usageType) => requested.includes(usageType));
}

/** Computes disk usage. Concurrent requests share one scan of each directory tree. */
class DiskUsage {
  readonly #images: LocalImages;
  readonly #readers: Readonly<Record<'container' | 'volume', () => Promise<object>>>;
  readonly #inFlight = new Map<string, Promise<object>>();

  constructor(engine: LocalEngine, images: LocalImages) {
    this.#images = images;
    // A scan is never canceled when a client disconnects, because other requests may be waiting for it.
    const { signal } = new AbortController();
    this.#readers = {
      container: async () => ({
        Containers: await new ContainerSizes(engine, images).list({ all: true, filters: {} }, signal),
      }),
      volume: async () => ({ Volumes: await engine.volumes.usage(signal) }),
    };
  }

  async report(requested: readonly UsageType[], apiMinor: number): Promise<object> {
    const sections: object[] = [];
    for (const usageType of requested) {
      if (usageType === 'image') sections.push(this.#imagesFor(apiMinor));
      else if (usageType !== 'build-cache') sections.push(await this.#sharedScan(usageType));
      else sections.push(await this.#buildCacheFor(apiMinor));
    }
    return Object.assign({}, ...sections);
  }

  async #buildCacheFor(apiMinor: number): Promise<object> {
    const BuildCache = await this.#images.buildCache();
    const BuilderSize = BuildCache.reduce((sum, { Size }) => sum + Size, 0);
    return { BuildCache, ...(apiMinor < TYPE_FILTER_API_MINOR && { BuilderSize }) };
  }

  #imagesFor(apiMinor: number): object {
    const { LayersSize, Images } = this.#images.usage();
    return { LayersSize, Images: Images.map((image) => withVirtualSize(image, apiMinor)) };
  }

  #sharedScan(usageType: 'container' | 'volume'): Promise<object> {
    const inFlight = this.#inFlight.get(usageType);
    if (inFlight !== undefined) return inFlight;
    const scan = this.#readers[usageType]().finally(() => this.#inFlight.delete(usageType));
    this.#inFlight.set(usageType, scan);
    return scan;
  }
}
