import type { Privilege, ValuedPrivilegeName } from '../access/grant.ts';
import type { FeatureLevel } from '../cluster/feature-level.ts';
import type { LabelScope } from '../errors.ts';
import type { LabelType } from './value-types.ts';

/**
 * Where a label is set. A `service` label is a policy, and changing it replaces no task. A `container` label is part of
 * the task template. A `cluster` label is part of the swarm spec.
 */
/** A privilege that depends on the label's value, as `port:443` would. */
export interface ValuePrivilege {
  readonly name: ValuedPrivilegeName;
  /** Returns the values that the privilege must cover. Authorization precedes validation, so `text` may be invalid. */
  readonly valuesOf: (text: string) => readonly string[];
}

/** The value that declines what a label would ask for. */
export const OFF = 'off';

export interface LabelRule {
  readonly scope: LabelScope;
  readonly type: LabelType<unknown>;
  /** Set if the previous release lacks the label. */
  readonly level?: FeatureLevel;
  /**
   * What an operator needs in order to set the label. `label` stands for `label:NAME`, which is documented as harmless,
   * so a label that can lead to root needs another privilege. Only administrators can set cluster labels.
   */
  readonly privilege: 'none' | 'label' | Privilege | ValuePrivilege;
  /** Only Ruche sets the label, so the reference lists it in its appendix. */
  readonly isInternal?: true;
  /** Allows a group name before the last part of the label: `ruche.a.b` then also defines `ruche.a.NAME.b`. */
  readonly hasGroups?: true;
  /** Accepts the value `off`, which counts as absent, but keeps a deployment from adding the label. */
  readonly canBeOff?: true;
  /** The value that applies when the label is absent. */
  readonly default?: string;
  /** Describes the behavior without the label, if no value expresses it. */
  readonly defaultText?: string;
  /** The text for the label reference, docs/reference/labels.md. */
  readonly description: string;
}
