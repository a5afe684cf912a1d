/** Reads the streams of one volume of a chain from the repository. */
import { type Random, RucheError, Semaphore } from '../../base/index.ts';
import type { RepositoryAccess } from '../../control/index.ts';
import type { NodeId, SnapshotFile } from '../../model/index.ts';
import type { Restic } from '../backups/restic.ts';
import { volumeDataError } from '../errors.ts';
import { extractStream, UUID_BYTES } from '../pool/send-stream.ts';
import type { ChainRequest } from '../transport/operations.ts';
import type { VolumeTransport } from '../transport/transport.ts';
import { ChainGraph } from './chain-graph.ts';
import { type Link, recordIdOf, volumeStateId } from './link-tags.ts';

/** Each restic process spends about half a second on its key, so small links are read ahead, while the full one arrives. */
const READ_AHEAD = { processes: 3, bytesPerLink: 8 * 2 ** 20, totalBytes: 128 * 2 ** 20 };

export interface ChainReaderOptions {
  readonly restic: Pick<Restic, 'listLinks' | 'readLink'>;
  readonly random: Random;
}

export interface OpenChain {
  readonly request: ChainRequest;
  /** The input of that request. It is complete, or it throws. */
  readonly streams: AsyncIterable<Uint8Array>;
}

/** Serves one restore or export. Its volumes share the listing and the small links. Disposing of it stops its processes. */
export class ChainReader implements Disposable {
  readonly #options: ChainReaderOptions;
  readonly #access: RepositoryAccess;
  readonly #ended = new AbortController();
  readonly #signal: AbortSignal;
  readonly #processes = new Semaphore(READ_AHEAD.processes);
  readonly #buffered = new Map<Link, Promise<PromiseSettledResult<Uint8Array[] | undefined>>>();
  #bufferedBytes = 0;
  #graph: ChainGraph | undefined;

  constructor(options: ChainReaderOptions, access: RepositoryAccess, signal: AbortSignal) {
    this.#options = options;
    this.#access = access;
    this.#signal = AbortSignal.any([signal, this.#ended.signal]);
  }

  [Symbol.dispose](): void {
    this.#ended.abort();
  }

  /** @throws {RucheError} `backup-chain-incomplete` if the state has expired, or lacks a link. */
  async open({ ID, SizeBytes }: SnapshotFile): Promise<OpenChain> {
    this.#graph ??= new ChainGraph((await this.#options.restic.listLinks(this.#access, this.#signal)).links);
    for (const link of this.#graph.restorable) {
      const wanted = link.streams.find((stream) => volumeStateId(link, stream) === ID);
      if (wanted === undefined) continue;
      const parts = this.#graph.pathTo(link.state).flatMap((each) => {
        const index = each.streams.findIndex((stream) => recordIdOf(stream) === recordIdOf(wanted));
        const stream = each.streams[index];
        return stream === undefined ? [] : { link: each, index, name: stream.snapshotId };
      });
      return { request: { names: parts.map(({ name }) => name), sizeBytes: SizeBytes }, streams: this.#read(parts) };
    }
    throw volumeDataError('backup-chain-incomplete', { id: ID });
  }

  async *#read(parts: ReadonlyArray<{ readonly link: Link; readonly index: number }>): AsyncGenerator<Uint8Array> {
    const { restic, random } = this.#options;
    const salt = random.bytes(UUID_BYTES);
    for (const { link } of parts.slice(1)) this.#buffered.getOrInsertComputed(link, () => this.#readAhead(link));
    for (const { link, index } of parts) {
      try {
        const buffered = await this.#buffered.get(link);
        if (buffered?.status === 'rejected') throw buffered.reason;
        yield* extractStream(buffered?.value ?? restic.readLink(this.#access, link, this.#signal), index, salt);
      } catch (error) {
        const isDamage = error instanceof RucheError && ['restic-damaged', 'stream-invalid'].includes(error.code);
        throw isDamage ? volumeDataError('backup-chain-damaged', { time: link.Time, reason: error.message }) : error;
      }
    }
  }

  /** The result is `undefined` for a link that does not fit into memory. It is read again when it is due. */
  async #readAhead(link: Link): Promise<PromiseSettledResult<Uint8Array[] | undefined>> {
    const read = async () => {
      if (this.#bufferedBytes >= READ_AHEAD.totalBytes) return undefined;
      const chunks: Uint8Array[] = [];
      let bytes = 0;
      for await (const chunk of this.#options.restic.readLink(this.#access, link, this.#signal)) {
        chunks.push(chunk);
        bytes += chunk.length;
        if (bytes > READ_AHEAD.bytesPerLink) return undefined;
      }
      this.#bufferedBytes += bytes;
      return chunks;
    };
    const [result] = await Promise.allSettled([this.#processes.run(read, this.#signal)]);
    return result;
  }
}

/** Yields a tar archive of a state, which a node with a pool receives first. It is complete, or it throws. */
export async function* exportChain(
  options: ChainReaderOptions & { readonly transport: Pick<VolumeTransport, 'readChain'> },
  access: RepositoryAccess,
  snapshot: SnapshotFile,
  nodeId: NodeId,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  using reader = new ChainReader(options, access, signal);
  const { request, streams } = await reader.open(snapshot);
  yield* options.transport.readChain(nodeId, request, streams, signal);
}
