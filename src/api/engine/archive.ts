import type { LocalEngine, PathStat } from '../../engine/index.ts';
import { type Answer, type AnswerHeaders, empty, encodeJson } from '../http/response.ts';
import type { Exchange } from '../http/exchange.ts';
import { flag } from '../http/query.ts';
import type { Route } from '../http/router.ts';
import { begun } from './begun.ts';

/** `docker cp` and `docker export` on the daemon's own engine. */
export function archiveRoutes(engine: LocalEngine): readonly Route[] {
  const path = '/containers/{id}/archive';
  return [
    { method: 'HEAD', path, deadline: 'unbounded', handle: (exchange) => stat(engine, exchange) },
    { method: 'GET', path, deadline: 'unbounded', handle: (exchange) => read(engine, exchange) },
    { method: 'PUT', path, deadline: 'unbounded', handle: (exchange) => write(engine, exchange) },
    {
      method: 'GET',
      path: '/containers/{id}/export',
      deadline: 'unbounded',
      handle: async (exchange) => {
        const files = engine.exportContainer(engine.findContainer(exchange.param('id')), exchange.signal);
        return { kind: 'stream', status: 200, contentType: 'application/octet-stream', chunks: await begun(files) };
      },
    },
  ];
}

const pathOf = ({ query }: Exchange): string => query.get('path') ?? '';

const headersOf = (found: PathStat): AnswerHeaders => ({
  'X-Docker-Container-Path-Stat': Buffer.from(encodeJson(found)).toString('base64'),
});

async function stat(engine: LocalEngine, exchange: Exchange): Promise<Answer> {
  const id = engine.findContainer(exchange.param('id'));
  return { kind: 'empty', status: 200, headers: headersOf(await engine.statPath(id, pathOf(exchange))) };
}

async function read(engine: LocalEngine, exchange: Exchange): Promise<Answer> {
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

async function write(engine: LocalEngine, exchange: Exchange): Promise<Answer> {
  const { query, request } = exchange;
  const id = engine.findContainer(exchange.param('id'));
  const isOn = (name: string): boolean => flag(query, name);
  const options = { keepsKinds: isOn('noOverwriteDirNonDir'), givesToUser: isOn('copyUIDGID') };
  await engine.writePath(id, pathOf(exchange), request, options);
  return empty();
}
