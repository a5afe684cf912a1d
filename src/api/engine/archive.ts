import type { LocalEngine, PathStat } from '../../engine/index.ts';
import type { EngineHandlers } from '../engine-routes.ts';
import type { Exchange } from '../http/exchange.ts';
import { flag } from '../http/query.ts';
import { type ApiResponse, begun, empty, encodeJson, type ResponseHeaders } from '../http/response.ts';

/** `docker cp` and `docker export` on the daemon's own engine. */
export function archiveHandlers(engine: LocalEngine): EngineHandlers {
  return {
    'HEAD /containers/{id}/archive': (exchange) => stat(engine, exchange),
    'GET /containers/{id}/archive': (exchange) => read(engine, exchange),
    'PUT /containers/{id}/archive': (exchange) => write(engine, exchange),
    'GET /containers/{id}/export': async (exchange) => {
      const files = engine.exportContainer(engine.findContainer(exchange.param('id')), exchange.signal);
      return { kind: 'stream', status: 200, contentType: 'application/octet-stream', chunks: await begun(files) };
    },
  };
}

const pathOf = ({ query }: Exchange): string => query.get('path') ?? '';

const headersOf = (found: PathStat): ResponseHeaders => ({
  'X-Docker-Container-Path-Stat': Buffer.from(encodeJson(found)).toString('base64'),
});

async function stat(engine: LocalEngine, exchange: Exchange): Promise<ApiResponse> {
  const id = engine.findContainer(exchange.param('id'));
  return { kind: 'empty', status: 200, headers: headersOf(await engine.statPath(id, pathOf(exchange))) };
}

async function read(engine: LocalEngine, exchange: Exchange): Promise<ApiResponse> {
  const id = engine.findContainer(exchange.param('id'));
  const { stat: found, archive } = await engine.readPath(id, pathOf(exchange), exchange.signal);
  return {
    kind: 'stream',
    status: 200,
    contentType: 'application/x-tar',
    headers: headersOf(found),
    chunks: await begun(archive),
  };
}

async function write(engine: LocalEngine, exchange: Exchange): Promise<ApiResponse> {
  const { query } = exchange;
  const id = engine.findContainer(exchange.param('id'));
  const isOn = (name: string): boolean => flag(query, name);
  const options = { keepsKinds: isOn('noOverwriteDirNonDir'), givesToUser: isOn('copyUIDGID') };
  await engine.writePath(id, pathOf(exchange), exchange.bodyStream(), options);
  return empty();
}
