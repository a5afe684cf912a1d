import { apiError } from '../errors.ts';
import type { Route } from '../http/router.ts';

/** Endpoints of containers, images and volumes that the daemon's own engine does not serve yet: how people call what they do. */
const unbuilt: ReadonlyArray<readonly [method: Route['method'], path: string, what: string]> = [
  ['GET', '/containers/{id}/changes', 'showing what a container has changed (docker diff)'],
  ['GET', '/containers/{id}/attach/ws', 'attaching to containers by websocket'],
  ['POST', '/containers/{id}/update', 'changing the limits of containers (docker update)'],
  ['GET', '/images/search', 'searching registries (docker search)'],
  ['POST', '/images/{name:.*}/push', 'pushing images (docker push)'],
  ['PUT', '/volumes/{name:.*}', 'updating cluster volumes'],
  ['POST', '/build', 'building images (docker build)'],
  ['POST', '/build/cancel', 'building images (docker build)'],
  ['POST', '/session', 'building images (docker build)'],
  ['POST', '/grpc', 'building images (docker build)'],
  ['POST', '/commit', 'making images of containers (docker commit)'],
];

/** Refusals by name, to be asked when no route takes a request; what stands in neither table is no part of the Engine API. */
export const unbuiltRoutes: readonly Route[] = unbuilt.map(([method, path, what]) => ({
  method,
  path,
  handle: () => {
    throw apiError('engine-not-built', { what });
  },
}));
