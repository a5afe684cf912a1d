import type { TSchema } from 'typebox';
import type { Feature, FeatureLevel } from './cluster/feature-level.ts';
import type { NetworkId } from './ids.ts';
import type { ApiObject } from './json/api-form.ts';
import type { Network } from './spec/network.ts';
import type { TaskTemplate } from './spec/task-template.ts';

/** Describes a kind of stored object `T` to the store, the API and the metrics. See docs/checklists/new-kind.md. */
export interface Kind<T, IndexName extends string = never> {
  /** Set if the previous release lacks the kind. Below this level, no transaction may write or refer to such an object. */
  readonly level?: FeatureLevel;
  /** Returns the fields and labels of an object that need a feature level of their own. */
  readonly features?: (object: T) => Iterable<Feature>;
  /** Returns the name by which clients can refer to an object. The store indexes it, ignoring case. */
  readonly nameOf?: (object: T) => string | undefined;
  /** Whether API lookups by name ignore case. Uniqueness checks always do. */
  readonly lookupIgnoresCase?: true;
  /** Secondary indexes, queried with `View.find`. */
  readonly indexes: Readonly<Record<IndexName, IndexKeys<T>>>;
  /**
   * The fields besides `ID` and `Internal` that the store reads when it applies a write. A Raft entry is rejected if an
   * object does not match this schema. The default requires `Spec` to be an object.
   */
  readonly requiredFields?: TSchema;
  /** Builds the representation for a client of API version 1.`apiMinor`. Kinds without it never leave the server. */
  readonly present?: (object: T, apiMinor: number, related: RelatedObjects) => ApiObject;
  /** If set, changes are published on `GET /events`. */
  readonly events?: EventRules<T>;
  /** Whether the `ruche_objects` metric counts this kind. */
  readonly countInMetrics?: true;
}

/** Returns the keys under which an object is indexed: none, one, or a list without duplicates. */
export type IndexKeys<T> = (object: T) => string | readonly string[] | undefined;

/** Removes duplicate and empty values from a list of index keys. */
export function distinctKeys(keys: readonly (string | undefined)[] | undefined): readonly string[] | undefined {
  if (keys === undefined || keys.length === 0) return undefined;
  return [...new Set(keys)].filter((key): key is string => key !== undefined && key !== '');
}

/** Other objects that the API representation of an object embeds. */
export interface RelatedObjects {
  readonly template?: TaskTemplate | undefined;
  readonly networkOf?: (id: NetworkId) => Network | undefined;
}

export type EventAttributes = Readonly<Record<string, string>>;

/** Creations, removals and updates that change `Version.Index` always produce an event. These rules add others. */
export interface EventRules<T> {
  /** Returns the attributes of an `update` event. An update with at least one attribute is published. */
  readonly attributes?: (before: T, after: T) => EventAttributes;
  /** Whether to publish an update that has no attributes. */
  readonly isPublished?: (before: T, after: T) => boolean;
}

/** Returns the event attributes `<name>.old` and `<name>.new` if the value changed. Absent values are omitted. */
export function changedAttribute(name: string, before: string | undefined, after: string | undefined): EventAttributes {
  if (before === after) return {};
  return {
    ...(before !== undefined && { [`${name}.old`]: before }),
    ...(after !== undefined && { [`${name}.new`]: after }),
  };
}
