import { type Author, STACK_LABEL } from '../access/grant.ts';
import { modelError } from '../errors.ts';
import { bool, bytes, map, string, struct } from '../json/schema.ts';
import type { InternalMeta } from '../meta.ts';

export const driverSchema = struct('Driver', { Name: string(), Options: map(string()) });

export type PayloadKind = 'secret' | 'config';

export interface PayloadInternal extends InternalMeta {
  /**
   * Set if a stack manages the object: its name in the stack, which all its versions share. The stack removes such an
   * object when no kept revision needs it.
   */
  readonly VersionOf?: string;
  readonly Rotation?: Rotation;
  /**
   * Set if a client has removed this version, but its stack or its rotation still needs it. Clients no longer see it, until a
   * deployment or a rollback of that stack uses it again.
   */
  readonly IsHidden?: true;
  /** A short digest of the last contents before this version. Their own versions end with the revisions that name them. */
  readonly EarlierContents?: readonly string[];
}

/** Marks a version that a rotation has created. Stacks use it wherever they name a version that it replaces. */
export interface Rotation {
  /** The name of the first version. */
  readonly Of: string;
  /** The IDs of the earlier versions, including removed ones that a stack revision still names. */
  readonly Replaces: readonly string[];
  /** A short digest of each earlier content, by which a deployment recognizes a file from before the rotation. */
  readonly RetiredContents: readonly string[];
  /** Absent if an administrator chose the content. */
  readonly Author?: Author;
}

/** The fields that stored secrets and configs have in common. */
export interface PayloadObject {
  readonly ID: string;
  readonly Spec: {
    readonly Name?: string;
    readonly Labels?: Readonly<Record<string, string>>;
    readonly Templating?: { readonly Name?: string };
    /** The data of a config, in base64. */
    readonly Data?: string;
  };
  /** The data of a secret is here, because clients never receive `Internal`. */
  readonly Internal: PayloadInternal & { readonly Data?: string };
}

export const rotationRequestSchema = struct('ruche.RotationRequest', { Data: bytes(), SkipsRollback: bool() });

export type PayloadIndex = 'stack' | 'replaces' | 'rotationOf';

/** The indexes that secrets and configs have in common. */
export const payloadIndexes = {
  stack: ({ Spec }: PayloadObject) => Spec.Labels?.[STACK_LABEL],
  replaces: ({ Internal }: PayloadObject) => Internal.Rotation?.Replaces,
  rotationOf: ({ Internal }: PayloadObject) => Internal.Rotation?.Of,
};

/** Returns the names under which a privilege covers a secret or config. A rotation does not take a privilege away. */
export function grantableNames({ Spec, Internal }: PayloadObject): readonly string[] {
  const { Name = '' } = Spec;
  return Internal.Rotation === undefined ? [Name] : [Internal.Rotation.Of, Name];
}

/** The content of a secret or config, as it is sent to a node. The content for a given ID never changes. */
export interface Payload {
  readonly ID: string;
  /** The data in base64. */
  readonly Data: string;
  /** Whether the data is a template that is expanded for each task. */
  readonly IsTemplate: boolean;
}

/** Returns the payload of a stored secret or config. */
export function payloadOf({ ID, Spec, Internal }: PayloadObject): Payload {
  return { ID, Data: Internal.Data ?? Spec.Data ?? '', IsTemplate: Spec.Templating?.Name === 'golang' };
}

/** Decodes the content of a secret or config as UTF-8. */
export function payloadText({ Data }: Payload): string {
  const bytes = Uint8Array.from(atob(Data), (character) => character.charCodeAt(0));
  return new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytes);
}

/** Throws if an update of a secret or config changes more than labels. The data may be omitted or resent. */
export function checkOnlyLabels(
  stored: { readonly Name?: string; readonly Data?: string },
  requested: { readonly Name?: string; readonly Data?: string },
): void {
  const isSameData = requested.Data === undefined || requested.Data === '' || requested.Data === stored.Data;
  if (requested.Name !== stored.Name || !isSameData) throw modelError('only-labels');
}

/**
 * Deliberately rejects unknown templating drivers, which Swarm accepts and then fails on when a task starts. An empty
 * name means no templating.
 */
export function checkTemplating({ Templating }: { readonly Templating?: { readonly Name?: string } }): void {
  const name = Templating?.Name ?? '';
  if (name !== '' && name !== 'golang') {
    throw modelError('spec-unusable', {
      reason: `unknown templating driver ${JSON.stringify(name)}: only golang is supported`,
    });
  }
}

/** Whether base64 data decodes to at least one byte and fewer than `limit` bytes. */
export function isValidDataSize(data: string | undefined, limit: number): boolean {
  if (data === undefined) return false;
  const padding = data.endsWith('==') ? 2 : data.endsWith('=') ? 1 : 0;
  const bytes = (data.length / 4) * 3 - padding;
  return bytes > 0 && bytes <= limit;
}

/** The largest content of a secret and of a config, as in Swarm. */
export const maxPayloadBytes = { secret: 500 * 1024 - 1, config: 1000 * 1024 - 1 } as const;
