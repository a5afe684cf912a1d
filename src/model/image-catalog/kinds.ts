import type { Instant } from '../../base/index.ts';
import type { Author } from '../access/grant.ts';
import type { NodeId } from '../ids.ts';
import type { Kind } from '../kind.ts';
import type { InternalMeta, Meta } from '../meta.ts';
import { normalImageTag, type PullCredentials } from '../spec/image.ts';
import { registryServerAddress } from './names.ts';

/** What the configuration and the layers of an image say about it. */
export interface ImageDescription {
  /** The image ID, which is the `sha256:…` digest of its configuration. */
  readonly ID: string;
  /** In Go's terms, such as `linux/arm64/v8`. */
  readonly Platform: string;
  /** The total size of the uncompressed layers. */
  readonly SizeBytes: number;
}

/** Where the copies of an image without a registry are. Each manager writes only its own entries. */
export interface ReplicatedImage extends Meta {
  /** The image ID. */
  readonly ID: string;
  readonly Spec: {
    /** As in `ImageDescription`. They are absent until a manager has a copy. */
    readonly Platform?: string;
    readonly SizeBytes?: number;
    /** The nodes that had a complete copy while they were managers. */
    readonly Copies: readonly NodeId[];
    /** The managers whose last attempt to get a copy failed. */
    readonly Failures: ReadonlyArray<{ readonly NodeID: NodeId; readonly Reason: string }>;
  };
  readonly Internal: InternalMeta;
}

export const replicatedImageKind: Kind<ReplicatedImage> = { indexes: {}, countInMetrics: true };

/** A name that a client has uploaded. No engine has this name, so it cannot replace an image of another stack. */
export interface ImageUpload extends Meta {
  /** The result of `imageUploadId`. */
  readonly ID: string;
  readonly Spec: {
    /** The result of `normalImageTag`. */
    readonly Name: string;
    /** The stack whose services see the name. Without one, all services see it. */
    readonly Stack?: string;
    /** One image for each platform. */
    readonly Images: readonly ImageDescription[];
  };
  readonly Internal: InternalMeta & {
    /** Absent if the client may replace any image anyway. Otherwise, only services within these grants use the name. */
    readonly Uploader?: Author;
    /** The store time from which nothing has needed any of the images. */
    readonly UnusedSince?: Instant;
  };
}

export function imageUploadId(stack: string | undefined, name: string): string {
  return `upload:${stack ?? ''}/${normalImageTag(name)}`;
}

export const imageUploadKind: Kind<ImageUpload> = {
  nameOf: ({ Spec }) => Spec.Name,
  indexes: {},
  events: {},
  countInMetrics: true,
};

/** The credentials with which the cluster, or one of its stacks, pulls from a registry. */
export interface RegistryLogin extends Meta {
  /** The result of `registryLoginId`. */
  readonly ID: string;
  readonly Spec: {
    /** The result of `parseRegistryHost`. */
    readonly Registry: string;
    /** The stack whose services use the login. Without one, all services use it. */
    readonly Stack?: string;
    readonly Username: string;
    /** If set, the leader refreshes the credentials with the program `docker-credential-<Helper>`. */
    readonly Helper?: string;
  };
  readonly Internal: InternalMeta & {
    /** The credentials as a value of the X-Registry-Auth header. */
    readonly RegistryAuth: string;
    /** Why the last refresh failed. The earlier credentials stay in use. */
    readonly Problem?: string;
  };
}

export function registryLoginId(stack: string | undefined, registry: string): string {
  return `registry:${stack ?? ''}/${registry}`;
}

export const registryLoginKind: Kind<RegistryLogin> = {
  nameOf: ({ Spec }) => Spec.Registry,
  indexes: {},
  events: {},
  countInMetrics: true,
};

/** The name of a credential helper. It becomes part of a program's name, so it cannot contain a path. */
export const CREDENTIAL_HELPER_NAME = /^[a-zA-Z0-9][\w.-]{0,63}$/;

/** What a registry accepts from a client: a password, or a token that its login returned. */
export interface RegistryAccount {
  readonly username: string;
  readonly password?: string;
  readonly identitytoken?: string;
}

/** Encodes an account as the X-Registry-Auth header does: JSON in URL-safe base64, with padding. */
export function registryCredentialsOf(registry: string, account: RegistryAccount): PullCredentials {
  const json = JSON.stringify({ ...account, serveraddress: registryServerAddress(registry) });
  const base64 = btoa(String.fromCharCode(...new TextEncoder().encode(json)));
  return { RegistryAuth: base64.replaceAll('+', '-').replaceAll('/', '_') };
}
