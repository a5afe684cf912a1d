import { baseError } from '../../base/index.ts';
import type { Route } from '../http/router.ts';

/** Parts of the Engine API that exist but are not built: refused by name, where an unknown path is 404 `page not found`. */
const unbuilt: ReadonlyArray<readonly [method: Route['method'], path: string, what: string]> = [
  ['PUT', '/volumes/{name}', 'updating cluster volumes'],
  ['GET', '/distribution/{name:.*}/json', 'looking up images in registries'],
  ['GET', '/system/df', 'disk usage'],
  ['POST', '/auth', 'checking a password of a registry (docker login)'],
  ['POST', '/build', 'building images (docker build)'],
  ['POST', '/session', 'building images (docker build)'],
  ['POST', '/grpc', 'building images (docker build)'],
  ['POST', '/commit', 'making images of containers (docker commit)'],
  ['GET', '/plugins/{path:.*}', 'managing plugins (docker plugin)'],
  ['POST', '/plugins/{path:.*}', 'managing plugins (docker plugin)'],
  ['DELETE', '/plugins/{path:.*}', 'managing plugins (docker plugin)'],
  ['GET', '/containers/{path:.*}', 'the container API on this engine'],
  ['POST', '/containers/{path:.*}', 'the container API on this engine'],
  ['DELETE', '/containers/{path:.*}', 'the container API on this engine'],
  ['GET', '/images/{path:.*}', 'the image API on this engine'],
  ['POST', '/images/{path:.*}', 'the image API on this engine'],
  ['DELETE', '/images/{path:.*}', 'the image API on this engine'],
  ['GET', '/exec/{path:.*}', 'the exec API on this engine'],
  ['POST', '/exec/{path:.*}', 'the exec API on this engine'],
];

/** What is answered when neither the API nor the engine's passage takes a request: refusals by name. */
export function unbuiltRoutes(): readonly Route[] {
  return [
    ...unbuilt.map(
      ([method, path, what]): Route => ({
        method,
        path,
        handle: () => {
          throw baseError('not-built-yet', { what });
        },
      }),
    ),
  ];
}
