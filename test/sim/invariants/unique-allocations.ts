import { isTerminal, joinsIngress, type Task } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { AllocationChecker } from '../../support/control/allocation-checker.ts';
import type { World } from '../world/world.ts';
import type { Invariant } from './invariant.ts';
import { slotName } from './slots.ts';

/**
 * Checks that every address, subnet, VXLAN ID and port has one owner, that addresses are only reused after their
 * cooldown, and that tasks have all their addresses.
 */
export const uniqueAllocations: Invariant = {
  name: 'unique-allocations',
  description:
    'every address, subnet, VXLAN ID and port has one owner, and an address is only reused after its cooldown',
  observe: (world) => {
    let watch: AllocationChecker | undefined;
    return {
      onCommit: (commit, view) => {
        for (const { table, after } of commit.changes) if (table === 'task') checkAttached(world, view, after);
        const violation = watch?.check(commit, view);
        if (violation !== undefined) world.fail('unique-allocations', violation);
      },
      // A crash may undo unacknowledged allocations. They were never used, so tracking starts over.
      onLeaderServing: (_before, view) => {
        watch = new AllocationChecker(view);
      },
    };
  },
};

/** Checks that a live task past the `new` state has an address in each of its networks. */
function checkAttached(world: World, view: View, task: Task | undefined): void {
  if (task === undefined || task.Status.State === 'new' || isTerminal(task.Status.State)) return;
  const template = view.template(task.ServiceID, task.Internal.SpecVersion);
  if (template === undefined) return;
  const attached = new Set<string>((task.NetworksAttachments ?? []).map(({ Network }) => Network));
  const required = (template.Spec.Networks ?? []).map(({ Target = '' }) => Target);
  const missing = required.find((id) => view.get('network', id) !== undefined && !attached.has(id));
  const isMissingIngress = joinsIngress(template, template.ServiceLabels) && attached.size === new Set(required).size;
  if (missing !== undefined || isMissingIngress)
    world.fail(
      'unique-allocations',
      `${slotName(view, task)} is ${task.Status.State} without an address in ${missing ?? 'ingress'}`,
    );
}
