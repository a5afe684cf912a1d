import type { LocalEngine } from '../../../engine/index.ts';
import { COMMAND } from '../../../model/index.ts';
import type { EngineBackend, EngineEndpoint, EngineHandlers } from '../../engine-routes.ts';
import { apiError } from '../../errors.ts';
import { failWith, type RouteHandlers } from '../../http/route.ts';
import type { AliasSource } from '../../lookup/container-alias.ts';
import { archiveHandlers } from './archive.ts';
import { attachStreaming, attachUpgraded } from './attach.ts';
import { refuseBuildKitCalls } from './buildkit.ts';
import { containerHandlers } from './containers.ts';
import { diskUsageHandlers } from './disk-usage.ts';
import { execHandlers, startExecUpgraded } from './exec.ts';
import { commit, imageHandlers } from './images.ts';
import type { LocalImages } from './local-images.ts';
import { handleLocalNetworkRequest, type NetworkStores } from './networks.ts';
import { volumeHandlers } from './volumes.ts';

const unsupported = (what: string) => failWith(() => apiError('embedded-engine-unsupported', { what }));
const needsBuildKit = failWith(() => apiError('buildkit-unsupported'));

/** Endpoints that the embedded engine does not implement. Each one responds with 501 and names the missing feature. */
const unsupportedHandlers: EngineHandlers = {
  'GET /containers/{id}/attach/ws': unsupported('attaching to containers over WebSocket'),
  'GET /images/search': unsupported(`searching registries (${COMMAND.dockerSearch})`),
  'PUT /volumes/{name:.*}': unsupported('updating cluster volumes'),
  'POST /build/cancel': needsBuildKit,
  'POST /session': needsBuildKit,
  'POST /grpc': needsBuildKit,
};

/** Serves the container, image and volume endpoints with the embedded engine. */
export function createEmbeddedBackend(
  engine: LocalEngine,
  images: LocalImages,
  networks: NetworkStores,
  aliases: AliasSource,
): EngineBackend {
  const handlers: EngineHandlers = {
    ...diskUsageHandlers(engine, images),
    ...containerHandlers(engine, images, aliases),
    ...archiveHandlers(engine),
    'POST /containers/{id}/attach': (exchange) => attachStreaming(engine, exchange),
    ...execHandlers(engine),
    ...imageHandlers(images),
    'POST /commit': (exchange) => commit(engine, images, exchange),
    ...volumeHandlers(engine.volumes),
    ...unsupportedHandlers,
  };
  const upgrades: Partial<Record<EngineEndpoint, RouteHandlers['upgrade']>> = {
    'POST /containers/{id}/attach': (exchange) => attachUpgraded(engine, exchange),
    'POST /grpc': refuseBuildKitCalls,
    'POST /exec/{id}/start': (exchange, body) => startExecUpgraded(engine, exchange, body),
  };
  return {
    builderVersion: '1',
    handlersFor: (endpoint) => {
      const upgrade = upgrades[endpoint];
      return {
        handle: handlers[endpoint] ?? failWith(() => apiError('page-not-found')),
        ...(upgrade && { upgrade }),
      };
    },
    requestNetworks: (request) => handleLocalNetworkRequest(engine, networks, request),
  };
}
