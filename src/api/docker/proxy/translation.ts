import type { ApiVersions } from '../../../engine/docker/index.ts';
import type { EngineEndpoint } from '../../engine-routes.ts';

/** The endpoint and the two API versions between which a proxied request is translated. */
export interface Translation {
  readonly endpoint: EngineEndpoint;
  /** The client's minor API version. */
  readonly client: number;
  /** The minor API version used with the engine. */
  readonly engine: number;
}

/**
 * Chooses the minor API version to use with the engine. It is the client's version if the engine supports it, because
 * the engine handles compatibility best. Otherwise it is the nearest supported version, and the proxy translates.
 */
export function engineMinorFor(client: number, versions: ApiVersions): number {
  return Math.max(versions.oldest, Math.min(client, versions.newest));
}

export const isNewerClient = ({ client, engine }: Translation): boolean => client > engine;

/** Returns whether the client's version includes a change made in `minor` and the engine's does not. */
export const onlyClientHas = ({ client, engine }: Translation, minor: number): boolean =>
  client >= minor && engine < minor;

/** Returns whether the engine's version includes a change made in `minor` and the client's does not. */
export const onlyEngineHas = ({ client, engine }: Translation, minor: number): boolean =>
  client < minor && engine >= minor;
