import { canBackUp, OFF, potentialDataMounts, protectionLabels, type ServiceSpec } from '../../../model/index.ts';
import type { ProposedWrite, Violation } from './rule.ts';

/** A deployment derives these from `x-ruche`. Without them, the snapshots of a stack would show different instants. */
const GROUP_LABELS = ['ruche.placement.with', 'ruche.placement.node'];

/**
 * Finds the labels that protect the data of a service, and that the spec neither has nor sets to `off`. `docker stack
 * deploy` replaces all labels, and knows nothing of `x-ruche`.
 */
export function droppedProtection({ live, spec }: ProposedWrite): Violation[] {
  const { standby, snapshots, backup } = protectionLabels;
  const current = live?.Spec.Labels ?? {};
  const hasVolumes = potentialDataMounts(spec).some(({ Type }) => Type === 'volume');
  const endsGroup = spec.Labels?.[snapshots] === OFF;
  const isDropped = (label: string) => spec.Labels?.[label] === undefined && (current[label] ?? OFF) !== OFF;
  const ofVolumes: string[] = hasVolumes && !endsGroup ? [standby, snapshots].filter(isDropped) : [];
  const ofBackups = canBackUp(spec) ? [backup].filter(isDropped) : [];
  return [...ofVolumes, ...ofBackups].map((label) => {
    const kept = ofVolumes.includes(label) ? [label, ...GROUP_LABELS.filter(isDropped)] : [label];
    const labels = Object.fromEntries(Object.entries(current).filter(([name]) => kept.includes(name)));
    return {
      code: 'volume-kept',
      keep: (next: ServiceSpec) => ({ ...next, Labels: { ...next.Labels, ...labels } }),
      keptNote: `the service keeps its label ${label}: to end that protection, set the label to ${OFF}`,
    };
  });
}
