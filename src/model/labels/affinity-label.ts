import type { LabelType } from './value-types.ts';

/** One entry of the label `ruche.placement.with` or `ruche.placement.apart`. */
export interface AffinityTarget {
  /** The name of the other service, with or without the prefix of its stack. */
  readonly service: string;
  /** The node label whose value defines "together", such as `zone`. Without one, it means the same node. */
  readonly topology: string | undefined;
  readonly isRequired: boolean;
}

/** The number of services that one label can name. It bounds the work of placing a task. */
export const MAX_AFFINITY_TARGETS = 64;

const TARGET = /^([a-zA-Z0-9][\w-]{0,62})(?:@([\w./-]{1,128}))?(?::(require|prefer))?$/;

function parseTargets(text: string): readonly AffinityTarget[] | undefined {
  const entries = text.split(',', MAX_AFFINITY_TARGETS + 1);
  if (entries.length > MAX_AFFINITY_TARGETS) return undefined;
  const targets: AffinityTarget[] = [];
  for (const entry of entries) {
    const [, service, label, strength] = TARGET.exec(entry.trim()) ?? [];
    if (service === undefined) return undefined;
    // Constraints and spread preferences write this prefix, so people will write it here too.
    const topology = label?.replace(/^node\.labels\.(?=.)/, '');
    targets.push({ service, topology, isRequired: strength !== 'prefer' });
  }
  return targets;
}

export const affinityTargetsType: LabelType<readonly AffinityTarget[]> = {
  name: 'SERVICE[@NODE-LABEL][:prefer],...',
  expected: `a list of up to ${MAX_AFFINITY_TARGETS} services such as db, db@zone or db@zone:prefer`,
  parse: parseTargets,
};

export const placementNodeType: LabelType<string> = {
  name: 'HOSTNAME, auto or any',
  expected: 'the hostname of a node, auto or any',
  parse: (text) => (/^[^\s,]{1,255}$/.test(text) ? text : undefined),
};
