import type { LocalEngine, PathStat } from '../../../engine/index.ts';
import { encodeJson } from '../../../model/index.ts';
import type { EngineHandlers } from '../../engine-routes.ts';
import type { Exchange } from '../../http/exchange.ts';
import { flag } from '../../http/query.ts';
import { type ApiResponse, empty, prefetchFirst, type ResponseHeaders } from '../../http/response.ts';

/** Handlers for `docker cp`, `docker diff` and `docker export` on the embedded engine. */
export function archiveHandlers(engine: LocalEngine): EngineHandlers {
  return {
    'HEAD /containers/{id}/archive': (exchange) => stat(engine, exchange),
    'GET /containers/{id}/archive': (exchange) => read(engine, exchange),
    'PUT /containers/{id}/archive': (exchange) => write(engine, exchange),
    'GET /containers/{id}/changes': async (exchange) => {
      const changes = engine.containerChanges(engine.findContainer(exchange.param('id')), exchange.signal);
      return { kind: 'stream', status: 200, contentType: 'application/json', chunks: await prefetchFirst(changes) };
    },
    'GET /containers/{id}/export': async (exchange) => {
      const files = engine.exportContainer(engine.findContainer(exchange.param('id')), exchange.signal);
      return {
        kind: 'stream',
        status: 200,
        contentType: 'application/octet-stream',
        chunks: await prefetchFirst(files),
      };
    },
  };
}

const pathParam = ({ query }: Exchange): string => query.get('path') ?? '';

const statHeaders = (pathStat: PathStat): ResponseHeaders => ({
  'X-Docker-Container-Path-Stat': Buffer.from(encodeJson(pathStat)).toString('base64'),
});

async function stat(engine: LocalEngine, exchange: Exchange): Promise<ApiResponse> {
  const id = engine.findContainer(exchange.param('id'));
  return { kind: 'empty', status: 200, headers: statHeaders(await engine.statPath(id, pathParam(exchange))) };
}

async function read(engine: LocalEngine, exchange: Exchange): Promise<ApiResponse> {
  const id = engine.findContainer(exchange.param('id'));
  const { stat: pathStat, archive } = await engine.readPath(id, pathParam(exchange), exchange.signal);
  return {
    kind: 'stream',
    status: 200,
    contentType: 'application/x-tar',
    headers: statHeaders(pathStat),
    chunks: await prefetchFirst(archive),
  };
}

async function write(engine: LocalEngine, exchange: Exchange): Promise<ApiResponse> {
  const { query } = exchange;
  const id = engine.findContainer(exchange.param('id'));
  const options = {
    noOverwriteDirNonDir: flag(query, 'noOverwriteDirNonDir'),
    chownToContainerUser: flag(query, 'copyUIDGID'),
  };
  await engine.writePath(id, pathParam(exchange), exchange.bodyStream(), options);
  return empty();
}
