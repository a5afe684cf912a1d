import type { Node } from './node.ts';

/** The node label that records how to reach a node, as `[USER@]HOST[:PORT]`. */
export const SSH_LABEL = 'ruche.ssh';
/** A node has this label while it is drained for a reboot. It holds the earlier availability, so that another run can restore it. */
export const REBOOT_LABEL = 'ruche.reboot';

/** Returns the labels that a node passes on to the machine that replaces it. */
export function inheritedLabels({ Labels = {} }: Pick<Node['Spec'], 'Labels'>): Record<string, string> {
  const { [SSH_LABEL]: _address, [REBOOT_LABEL]: _availability, ...labels } = Labels;
  return labels;
}
