import { type Digest, isDigest } from '../digest.ts';
import type { RunConfig } from '../documents/image-config.ts';
import { familiarName, familiarRepository, type Reference } from '../reference.ts';
import type { ContentStore } from '../store/content.ts';
import { imageNames } from './find.ts';

/** One item of `GET /images/json`. */
export interface ImageSummary {
  readonly Id: string;
  readonly ParentId: string;
  readonly RepoTags: readonly string[];
  readonly RepoDigests: readonly string[];
  /** Unix time in seconds. */
  readonly Created: number;
  readonly Size: number;
  readonly SharedSize: number;
  readonly Labels: Readonly<Record<string, string>> | null;
  readonly Containers: number;
}

/** The response body of `GET /images/{name}/json`. */
export interface ImageInspect {
  readonly Id: string;
  readonly RepoTags: readonly string[];
  readonly RepoDigests: readonly string[];
  readonly Parent: string;
  readonly Comment: string;
  readonly Created?: string;
  readonly DockerVersion: string;
  readonly Author: string;
  readonly Config: InspectedConfig;
  readonly Architecture: string;
  readonly Variant?: string;
  readonly Os: string;
  readonly OsVersion?: string;
  readonly Size: number;
  readonly GraphDriver: { readonly Name: string; readonly Data: Readonly<Record<string, string>> };
  readonly RootFS: { readonly Type: 'layers'; readonly Layers?: readonly string[] };
  readonly Metadata: { readonly LastTagTime: string };
}

/** Unset fields are null rather than absent, because `docker inspect -f` templates reference them. */
export type InspectedConfig = Omit<RunConfig, 'Env' | 'Cmd' | 'Entrypoint' | 'Volumes' | 'Labels' | 'OnBuild'> & {
  readonly Env: RunConfig['Env'] | null;
  readonly Cmd: RunConfig['Cmd'] | null;
  readonly Entrypoint: RunConfig['Entrypoint'] | null;
  readonly Volumes: RunConfig['Volumes'] | null;
  readonly Labels: RunConfig['Labels'] | null;
  readonly OnBuild: RunConfig['OnBuild'] | null;
};

/** One item of `GET /images/{name}/history`. Items are listed newest first. */
export interface HistoryItem {
  readonly Id: string;
  /** Unix time in seconds. */
  readonly Created: number;
  readonly CreatedBy: string;
  readonly Tags: readonly string[] | null;
  readonly Size: number;
  readonly Comment: string;
}

/** Go's zero time, which clients interpret as "never". */
const ZERO_TIME = '0001-01-01T00:00:00Z';

/** Builds the image list entry for an image. `names` are the names that matched the list filters. */
export function toImageSummary(content: ContentStore, id: Digest, names: ReturnType<typeof imageNames>): ImageSummary {
  const config = content.config(id);
  return {
    Id: id,
    ParentId: '',
    RepoTags: names.tags.map(familiarName),
    RepoDigests: names.digests.map(digestName),
    Created: createdSeconds(config.created),
    Size: imageSize(content, id),
    SharedSize: -1,
    Labels: config.run.Labels ?? null,
    Containers: -1,
  };
}

export function toImageInspect(content: ContentStore, id: Digest): ImageInspect {
  const config = content.config(id);
  const names = imageNames(content.state, id);
  return {
    Id: id,
    RepoTags: names.tags.map(familiarName),
    RepoDigests: names.digests.map(digestName),
    Parent: '',
    Comment: config.comment ?? config.history.at(-1)?.comment ?? '',
    ...(config.created === undefined ? {} : { Created: config.created }),
    DockerVersion: config.dockerVersion ?? '',
    Author: config.author ?? '',
    Config: inspectedConfig(config.run),
    Architecture: config.architecture,
    ...(config.variant === undefined ? {} : { Variant: config.variant }),
    Os: config.os,
    ...(config.osVersion === undefined ? {} : { OsVersion: config.osVersion }),
    Size: imageSize(content, id),
    GraphDriver: toGraphDriver(content, id),
    RootFS: { Type: 'layers', ...(config.diffIds.length === 0 ? {} : { Layers: config.diffIds }) },
    Metadata: { LastTagTime: content.state.images.get(id)?.taggedAt ?? ZERO_TIME },
  };
}

/** Builds the image history from the config's history entries and the layer sizes. */
export function toImageHistory(content: ContentStore, id: Digest): HistoryItem[] {
  const config = content.config(id);
  const sizes = config.diffIds.map((diffId) => content.layer(diffId).sizeBytes);
  let layer = 0;
  const items = config.history.map((entry) => ({
    Id: '<missing>',
    Created: createdSeconds(entry.created),
    CreatedBy: entry.createdBy ?? '',
    Tags: null,
    Size: entry.isEmptyLayer ? 0 : (sizes[layer++] ?? 0),
    Comment: entry.comment ?? '',
  }));
  const [top, ...older] = items.toReversed();
  const tags = imageNames(content.state, id).tags.map(familiarName);
  return top === undefined ? [] : [{ ...top, Id: id, Tags: tags.length === 0 ? null : tags }, ...older];
}

/** Returns the total size of the files in all of the image's layers, in bytes. */
export function imageSize(content: ContentStore, id: Digest): number {
  return content.config(id).diffIds.reduce((sum, diffId) => sum + content.layer(diffId).sizeBytes, 0);
}

/** Formats a repository digest, such as `busybox@sha256:…`. */
export function digestName(name: Reference): string {
  return `${familiarRepository(name)}@${name.digest}`;
}

/** Converts a creation time to Unix seconds. Returns 0 if the image has no creation time. */
export function createdSeconds(created: string | undefined): number {
  return created === undefined ? 0 : Math.floor(Date.parse(created) / 1000);
}

function inspectedConfig(run: RunConfig): InspectedConfig {
  return {
    ...run,
    Env: run.Env ?? null,
    Cmd: run.Cmd ?? null,
    Entrypoint: run.Entrypoint ?? null,
    Volumes: run.Volumes ?? null,
    WorkingDir: run.WorkingDir ?? '',
    User: run.User ?? '',
    Labels: run.Labels ?? null,
    OnBuild: run.OnBuild ?? null,
  };
}

function toGraphDriver(content: ContentStore, id: Digest): ImageInspect['GraphDriver'] {
  const [top = '', ...lower] = content.lowerDirectories(content.config(id));
  const Data = lower.length === 0 ? { UpperDir: top } : { LowerDir: lower.join(':'), UpperDir: top };
  return { Name: 'overlay2', Data };
}

/** The image section of the `GET /system/df` response. */
export interface ImageUsage {
  /** Total size of all layers in bytes. Shared layers are counted once. */
  readonly LayersSize: number;
  readonly Images: readonly ImageSummary[];
}

/** Returns a function that computes how many bytes of an image's layers are shared with other images. */
export function sharedSizes(content: ContentStore): (id: string) => number {
  const referenceCounts = new Map<Digest, number>();
  for (const [id, image] of content.state.images) {
    if (image.isRemoved === true) continue;
    for (const diffId of new Set(content.config(id).diffIds))
      referenceCounts.set(diffId, (referenceCounts.get(diffId) ?? 0) + 1);
  }
  return (id) => {
    if (!isDigest(id)) return 0;
    const shared = [...new Set(content.config(id).diffIds)].filter((diffId) => (referenceCounts.get(diffId) ?? 0) > 1);
    return shared.reduce((sum, diffId) => sum + content.layer(diffId).sizeBytes, 0);
  };
}
