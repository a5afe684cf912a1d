import { backoffDelay, type Cancel, type Clock, formatBytes } from '../../base/index.ts';
import type { PullOptions } from '../../engine/index.ts';

/** One line of an engine's progress stream. */
export type PullProgress = Parameters<NonNullable<PullOptions['onProgress']>>[0];

/** Each report is a Raft write for a task, so a short transfer has none, and a long one has few. */
const REPORT_BACKOFF = { initialMs: 2_000, maxMs: 10_000 };

/** Passes the progress of pulls and copies to the tasks that wait for them. */
export class TransferProgress {
  readonly #clock: Clock;
  readonly #watchers = new Map<string, Set<(text: string) => void>>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  publish(reference: string, text: string): void {
    for (const watcher of this.#watchers.get(reference) ?? []) watcher(text);
  }

  /** Reports the latest text about an image at growing intervals, until the returned function is called. */
  watch(reference: string, report: (text: string) => void): Cancel {
    let latest = '';
    let reports = 0;
    let cancelTimer: Cancel | undefined;
    const watcher = (text: string) => {
      latest = text;
      cancelTimer ??= this.#clock.after(backoffDelay(REPORT_BACKOFF, reports++), () => {
        cancelTimer = undefined;
        report(latest);
      });
    };
    const watchers = this.#watchers.get(reference) ?? new Set();
    this.#watchers.set(reference, watchers.add(watcher));
    return () => {
      cancelTimer?.();
      watchers.delete(watcher);
      if (watchers.size === 0) this.#watchers.delete(reference);
    };
  }
}

interface Layer {
  /** It is 0 until the download starts, because an engine does not tell the size earlier. */
  sizeBytes: number;
  downloadedBytes: number;
  extractedBytes: number;
  isDownloaded: boolean;
}

/** Adds up the lines of an engine's progress stream, each of which is about one layer. */
export class PullSummary {
  readonly #layers = new Map<string, Layer>();

  /** Returns a text for the whole pull, or `undefined` if the line adds nothing or no size is known yet. */
  record({ id = '', status, progressDetail }: PullProgress): string | undefined {
    const layer = this.#layers.get(id) ?? { sizeBytes: 0, downloadedBytes: 0, extractedBytes: 0, isDownloaded: false };
    const { current = 0, total = 0 } = progressDetail ?? {};
    switch (status) {
      case 'Pulling fs layer':
      case 'Downloading':
        layer.downloadedBytes = current;
        break;
      case 'Download complete':
      case 'Already exists':
      case 'Extracting':
        // Without a total, Docker's containerd image store counts seconds.
        layer.extractedBytes = total > 0 ? current : 0;
        layer.isDownloaded = true;
        break;
      case 'Pull complete':
        layer.extractedBytes = layer.sizeBytes;
        layer.isDownloaded = true;
        break;
      default:
        return undefined;
    }
    layer.sizeBytes = Math.max(layer.sizeBytes, total, layer.downloadedBytes);
    this.#layers.set(id, layer);
    return this.#describe();
  }

  #describe(): string | undefined {
    const layers = [...this.#layers.values()];
    const sum = (bytesOf: (layer: Layer) => number) =>
      formatBytes(layers.reduce((all, each) => all + bytesOf(each), 0));
    if (layers.every(({ sizeBytes }) => sizeBytes === 0)) return undefined;
    const size = sum(({ sizeBytes }) => sizeBytes);
    const pending = layers.filter(({ isDownloaded }) => !isDownloaded);
    if (pending.length === 0) return `extracting the image: ${sum(({ extractedBytes }) => extractedBytes)} of ${size}`;
    const downloaded = sum((layer) => (layer.isDownloaded ? layer.sizeBytes : layer.downloadedBytes));
    const isSizeKnown = pending.every(({ sizeBytes }) => sizeBytes > 0);
    return `downloading the image: ${downloaded} of ${isSizeKnown ? '' : 'at least '}${size}`;
  }
}

export function describeCopy(copiedBytes: number, totalBytes: number): string {
  if (copiedBytes >= totalBytes) return `extracting the image: ${formatBytes(totalBytes)} copied`;
  return `copying the image from a manager: ${formatBytes(copiedBytes)} of ${formatBytes(totalBytes)}`;
}
