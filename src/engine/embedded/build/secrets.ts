import { join } from 'node:path';
import { buildError, parseDocument, textMap } from '../../../images/index.ts';
import type { EngineContext } from '../context.ts';

/** The values of a build's secrets by their IDs. */
export type BuildSecrets = ReadonlyMap<string, Buffer>;

/** Returns where running steps keep the files with secrets. It is in the run directory, so that they stay off the disk. */
export function secretsRoot({ runDirectory }: EngineContext): string {
  return join(runDirectory, 'build-secrets');
}

/**
 * Splits the body of `POST /build`. Its first `sizeBytes` are a JSON object with the secrets in base64, and the rest is the context.
 * A header would be too small for a bundle of certificates, and proxies may log it.
 */
export async function receiveSecrets(
  body: AsyncIterable<Buffer>,
  sizeBytes: number,
): Promise<{ readonly secrets: BuildSecrets; readonly archive: AsyncIterable<Buffer> }> {
  if (sizeBytes === 0) return { secrets: new Map(), archive: body };
  const iterator = body[Symbol.asyncIterator]();
  const chunks: Buffer[] = [];
  for (let receivedBytes = 0; receivedBytes < sizeBytes;) {
    const next = await iterator.next();
    if (next.done) throw buildError('build-failed', { reason: 'the request ends within its secrets' });
    chunks.push(next.value);
    receivedBytes += next.value.length;
  }
  const received = Buffer.concat(chunks);
  async function* archive(): AsyncGenerator<Buffer> {
    yield received.subarray(sizeBytes);
    yield* { [Symbol.asyncIterator]: () => iterator };
  }
  return { secrets: parseSecrets(received.toString('utf8', 0, sizeBytes)), archive: archive() };
}

function parseSecrets(json: string): BuildSecrets {
  try {
    const entries = Object.entries(parseDocument(textMap, json, 'secrets'));
    return new Map(entries.map(([id, value]) => [id, Buffer.from(value, 'base64')]));
  } catch {
    // The parser's message may quote a secret.
    throw buildError('build-failed', { reason: 'the secrets must be a JSON object with string values' });
  }
}
