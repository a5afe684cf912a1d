import type { ExecId, LocalEngine, ProcessStream } from '../../engine/index.ts';
import { apiError } from '../errors.ts';
import { Exchange } from '../http/exchange.ts';
import { streamContentType } from '../http/raw-stream.ts';
import { writeAnswer } from '../http/response-writer.ts';
import { Router } from '../http/router.ts';
import type { EnginePassage, PassageRequest } from '../ports.ts';
import { archiveRoutes } from './archive.ts';
import { attach, attachRoutes } from './attach.ts';
import { authRoutes } from './auth-routes.ts';
import type { ConfigNetworkStore } from './config-networks.ts';
import { containerRoutes } from './containers.ts';
import { diskUsageRoutes } from './disk-usage.ts';
import { execRoutes, readExecStart } from './exec.ts';
import { joinConnection } from './hijack.ts';
import { imageRoutes } from './images.ts';
import type { LocalImages } from './local-images.ts';
import { askLocalNetworks } from './networks.ts';
import { readObject } from './request-body.ts';
import { unbuiltRoutes } from './unbuilt.ts';
import { volumeRoutes } from './volumes.ts';

/** First segments that belong to the engine: what of them is not served is refused by name, not as an unknown page. */
const engineSegments = new Set([
  'containers',
  'images',
  'volumes',
  'exec',
  'distribution',
  'build',
  'commit',
  'auth',
  'session',
  'grpc',
]);

const attachPath = /^\/containers\/([^/]+)\/attach$/;
const execStartPath = /^\/exec\/([^/]+)\/start$/;

/** The container, image and volume endpoints of the Engine API, served by the daemon's own engine. */
export function createLocalPassage(
  engine: LocalEngine,
  images: LocalImages,
  configNetworks: ConfigNetworkStore,
): EnginePassage {
  const router = new Router([
    ...diskUsageRoutes(engine, images),
    ...containerRoutes(engine, images),
    ...archiveRoutes(engine),
    ...attachRoutes(engine),
    ...execRoutes(engine),
    ...imageRoutes(images),
    ...authRoutes(images),
    ...volumeRoutes(engine.volumes),
    ...unbuiltRoutes,
  ]);
  return {
    takes: (_method, path) => engineSegments.has(path.split('/')[1] ?? '') || path === '/system/df',
    askNetworks: (question) => askLocalNetworks({ engine, configNetworks }, question),
    upgrades: (method, path) => method === 'POST' && (attachPath.test(path) || execStartPath.test(path)),
    serve: async (passed, response) => {
      const match = router.find(passed.method, passed.path);
      if (match === undefined) throw apiError('page-not-found');
      const { request, path, rawPath, apiMinor } = passed;
      const query = rawPath.includes('?') ? rawPath.slice(rawPath.indexOf('?') + 1) : '';
      const exchange = new Exchange(request, response, { path, query, apiMinor, params: match.params });
      passed.signal.addEventListener('abort', () => exchange.cancel('the request ended'), { once: true });
      const answer = await match.route.handle(exchange);
      if (answer.kind !== 'stream') exchange.handled();
      await writeAnswer(response, answer, {});
    },
    serveUpgrade: (passed, body, socket, head) => serveStream(engine, passed, { body, socket, head }),
  };
}

type Taken = {
  readonly body: Buffer;
  readonly socket: Parameters<typeof joinConnection>[1]['socket'];
  readonly head: Buffer;
};

async function serveStream(engine: LocalEngine, passed: PassageRequest, taken: Taken): Promise<void> {
  const { path, query, signal, apiMinor } = passed;
  const { body, socket, head } = taken;
  const [, execId] = execStartPath.exec(path) ?? [];
  if (execId !== undefined) {
    const options = readExecStart(readObject(body));
    const stream = await engine.startExec(execId as ExecId, signal);
    if (options.size !== undefined) await sizeIfAlive(stream, options.size);
    return join(stream, options.tty);
  }
  const [, id = ''] = attachPath.exec(path) ?? [];
  const attached = await attach(engine, id, query, signal);
  return join(attached.stream, attached.isRaw);

  function join(stream: ProcessStream, isRaw: boolean): Promise<void> {
    const head101 = `HTTP/1.1 101 UPGRADED\r\nContent-Type: ${streamContentType(isRaw, apiMinor)}\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n`;
    socket.write(head101);
    return joinConnection(stream, { socket, head, isRaw });
  }
}

/** Gives a process the size of the client's terminal. That it can't is no reason to end the stream: it may have ended already. */
async function sizeIfAlive(
  stream: ProcessStream,
  { rows, columns }: { readonly rows: number; readonly columns: number },
): Promise<void> {
  try {
    await stream.resize(rows, columns);
  } catch {
    // Its terminal went with it; the client reads what it wrote, and its end.
  }
}
