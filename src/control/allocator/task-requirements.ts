import {
  isPredefinedNetwork,
  type NetworkId,
  type TaskAttachment,
  type TaskTemplate,
  usesIngress,
} from '../../model/index.ts';

/** In which networks a task of a template has addresses. Made once a template. */
export interface TaskNeeds {
  readonly networks: readonly NetworkId[];
  /** Also in the network of published ports. */
  readonly ingress: boolean;
  /** Whether anything of the cluster is needed at all, be it only a host port. */
  readonly isNothing: boolean;
}

const known = new WeakMap<TaskTemplate, TaskNeeds>();

export function needsOf(template: TaskTemplate): TaskNeeds {
  const before = known.get(template);
  if (before !== undefined) return before;
  const targets = (template.Spec.Networks ?? []).flatMap(({ Target = '' }) =>
    isPredefinedNetwork(Target) ? [] : [Target],
  );
  const ingress = usesIngress(template);
  // A target was resolved to the network's id when the spec was accepted.
  const networks = [...new Set(targets)] as readonly string[] as readonly NetworkId[];
  const needs: TaskNeeds = { networks, ingress, isNothing: networks.length === 0 && !ingress };
  known.set(template, needs);
  return needs;
}

export function needsOfAttachment({ Network }: TaskAttachment): TaskNeeds {
  return { networks: [Network], ingress: false, isNothing: false };
}
