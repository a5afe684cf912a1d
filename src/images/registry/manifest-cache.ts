import type { Digest } from '../digest.ts';
import type { Manifest } from '../documents/manifest.ts';

export interface FetchedManifest {
  readonly manifest: Manifest;
  readonly digest: Digest;
  readonly sizeBytes: number;
}

/** A manifest usually has a few kilobytes. */
const MAX_BYTES = 4 * 1024 ** 2;

/** Verified manifests by their URL, which ends with the digest. When the cache is full, it drops the oldest. */
export class ManifestCache {
  readonly #manifests = new Map<string, FetchedManifest>();
  #sizeBytes = 0;

  get(url: string): FetchedManifest | undefined {
    return this.#manifests.get(url);
  }

  add(url: string, fetched: FetchedManifest): void {
    if (this.#manifests.has(url)) return;
    this.#manifests.set(url, fetched);
    this.#sizeBytes += fetched.sizeBytes;
    for (const [oldestUrl, { sizeBytes }] of this.#manifests) {
      if (this.#sizeBytes <= MAX_BYTES) return;
      this.#manifests.delete(oldestUrl);
      this.#sizeBytes -= sizeBytes;
    }
  }
}
