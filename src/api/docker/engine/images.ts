import { baseError, messageOf, RucheError } from '../../../base/index.ts';
import { engineError, type LocalEngine } from '../../../engine/index.ts';
import { COMMAND, containerCreateSchema, encodeJson } from '../../../model/index.ts';
import type { EngineHandlers } from '../../engine-routes.ts';
import { apiError } from '../../errors.ts';
import { MAX_SPEC_BYTES, readDocument, readObject } from '../../http/body.ts';
import type { Exchange } from '../../http/exchange.ts';
import { parseFilters } from '../../http/filters.ts';
import { flag } from '../../http/query.ts';
import { type ApiResponse, empty, json, prefetchFirst } from '../../http/response.ts';
import type { Document, LocalImages } from './local-images.ts';

/** The body of `docker login` holds a user name, a password and tokens, which can be several KiB long. */
const MAX_AUTH_BYTES = 256 * 1024;
/** A client sends up to 1,000 digests in one request. */
const MAX_CHUNK_QUERY_BYTES = 128 * 1024;

export function imageHandlers(images: LocalImages): EngineHandlers {
  return {
    'GET /images/json': ({ query, apiMinor }) =>
      json(images.list(parseFilters(query)).map((image) => withVirtualSize(image, apiMinor))),
    'POST /images/create': (exchange) => create(images, exchange),
    'POST /images/load': (exchange) =>
      progress(images.load(exchange.bodyStream(), { quiet: flag(exchange.query, 'quiet'), signal: exchange.signal })),
    'POST /images/{name:.*}/push': (exchange) => {
      const { query, signal } = exchange;
      if (query.get('platform'))
        throw apiError('embedded-engine-unsupported', { what: `${COMMAND.dockerPush} --platform` });
      const reference = withTag(exchange.param('name'), query.get('tag') ?? '');
      return progress(images.push(reference, exchange.header('x-registry-auth'), signal));
    },
    'POST /build': (exchange) => {
      const { query, signal } = exchange;
      if (query.get('version') === '2') throw apiError('buildkit-unsupported');
      const registryConfig = exchange.header('x-registry-config');
      return progress(images.build(exchange.bodyStream(), { query, registryConfig, signal }));
    },
    'POST /build/chunks': async (exchange) => {
      const request = await exchange.readBody(MAX_CHUNK_QUERY_BYTES);
      return json(await images.findContextChunks(exchange.query.get('stack') ?? '', Buffer.from(request).toString()));
    },
    'GET /images/get': (exchange) => archive(images.save(exchange.query.getAll('names'), exchange.signal)),
    'GET /images/{name:.*}/get': (exchange) => archive(images.save([exchange.param('name')], exchange.signal)),
    'POST /images/prune': async ({ query }) => json(await images.prune(parseFilters(query))),
    'GET /images/{name:.*}/json': (exchange) =>
      json(withVirtualSize(images.inspect(exchange.param('name')), exchange.apiMinor)),
    'GET /images/{name:.*}/history': (exchange) => json(images.history(exchange.param('name'))),
    'POST /images/{name:.*}/tag': async (exchange) => {
      const tag = exchange.query.get('tag') ?? '';
      const repository = exchange.query.get('repo') ?? '';
      await images.tag(exchange.param('name'), tag === '' ? repository : `${repository}:${tag}`);
      return empty(201);
    },
    'DELETE /images/{name:.*}': async (exchange) => {
      return json(await images.remove(exchange.param('name'), { force: flag(exchange.query, 'force') }));
    },
    'GET /distribution/{name:.*}/json': async (exchange) =>
      json(await images.distribution(exchange.param('name'), exchange.header('x-registry-auth'), exchange.signal)),
    // The daemon stores no credentials. Clients send them with each request.
    'POST /auth': async (exchange) =>
      json(await images.login(readObject(await exchange.readBody(MAX_AUTH_BYTES)), exchange.signal)),
  };
}

/** API 1.44 removed `VirtualSize`, which had long been equal to `Size`. */
const VIRTUAL_SIZE_REMOVED_API_MINOR = 44;

/** Adds `VirtualSize` to an image for clients older than API 1.44. */
export function withVirtualSize(image: Document, apiMinor: number): Document {
  return apiMinor < VIRTUAL_SIZE_REMOVED_API_MINOR && 'Size' in image ? { ...image, VirtualSize: image.Size } : image;
}

/** Handles `docker pull` (`fromImage`) and `docker import` (`fromSrc=-`). */
function create(images: LocalImages, exchange: Exchange): Promise<ApiResponse> {
  const { query, signal } = exchange;
  const text = (name: string): string => query.get(name) ?? '';
  const platform = text('platform') === '' ? {} : { platform: text('platform') };
  const fromImage = text('fromImage');
  if (fromImage !== '') {
    const registryAuth = exchange.header('x-registry-auth');
    const options = registryAuth === undefined ? { ...platform, signal } : { ...platform, registryAuth, signal };
    return progress(images.pull(withTag(fromImage, text('tag')), options));
  }
  if (text('fromSrc') !== '-')
    throw baseError('not-implemented', { what: `importing an image from a URL (${COMMAND.dockerImport} URL)` });
  const options = {
    ...platform,
    ...(text('repo') !== '' && { reference: withTag(text('repo'), text('tag')) }),
    ...(text('message') !== '' && { message: text('message') }),
    changes: query.getAll('changes'),
    signal,
  };
  return progress(images.import(exchange.bodyStream(), options));
}

/** Handles `docker commit`. The container is paused unless `pause` is false. */
export async function commit(engine: LocalEngine, images: LocalImages, exchange: Exchange): Promise<ApiResponse> {
  const { query, signal } = exchange;
  const text = (name: string): string => query.get(name) ?? '';
  const settings = exchange.hasBody ? await readDocument(exchange, containerCreateSchema, MAX_SPEC_BYTES) : {};
  if (text('container') === '') throw engineError('api-no-such-container', { id: '' });
  const Id = await images.commit(engine.findContainer(text('container')), {
    ...(text('repo') !== '' && { reference: withTag(text('repo'), text('tag')) }),
    author: text('author'),
    comment: text('comment'),
    settings,
    changes: query.getAll('changes'),
    pause: text('pause') === '' || flag(query, 'pause'),
    signal,
  });
  return json({ Id }, 201);
}

function withTag(name: string, tag: string): string {
  if (tag === '') return name;
  return tag.includes(':') ? `${name}@${tag}` : `${name}:${tag}`;
}

/**
 * Streams progress as JSON lines. A failure before the first line becomes an error status. A later failure is reported
 * in the stream, where the CLI expects it.
 */
async function progress(lines: AsyncIterable<Document>): Promise<ApiResponse> {
  const chunks = encodeLines(await prefetchFirst(lines));
  return { kind: 'stream', status: 200, contentType: 'application/json', chunks };
}

/** Streams a tar archive. An unknown image fails with an error status before the first byte is sent. */
async function archive(bytes: AsyncIterable<Uint8Array>): Promise<ApiResponse> {
  return { kind: 'stream', status: 200, contentType: 'application/x-tar', chunks: await prefetchFirst(bytes) };
}

async function* encodeLines(lines: AsyncIterable<Document>): AsyncGenerator<string> {
  try {
    for await (const line of lines) yield `${encodeJson(line)}\r\n`;
  } catch (error) {
    const message = messageOf(error);
    // The CLI exits with the status of a failed build step.
    const code =
      error instanceof RucheError && error.code === 'build-command-failed' ? error.params.exitCode : undefined;
    yield `${encodeJson({ errorDetail: { ...(typeof code === 'number' && { code }), message }, error: message })}\r\n`;
  }
}
