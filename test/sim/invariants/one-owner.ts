import { isTerminal, type Task, usesIngress } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { OwnerWatch } from '../../support/control/owner-watch.ts';
import type { World } from '../world/world.ts';
import type { Invariant } from './invariant.ts';
import { placeText } from './slots.ts';

/** Every address, subnet, VXLAN id and port has one owner; an address rests before it has another; a task has all it needs. */
export const oneOwner: Invariant = {
  name: 'one-owner',
  about: 'every address, subnet, VXLAN id and port has one owner, and an address rests before it has another',
  observe: (world) => {
    let watch: OwnerWatch | undefined;
    return {
      committed: (commit, view) => {
        for (const { table, after } of commit.changes) if (table === 'task') checkAttached(world, view, after);
        const wrong = watch?.look(commit, view);
        if (wrong !== undefined) world.fail('one-owner', wrong);
      },
      // What was not acknowledged may be undone by a crash: what it gave was never used.
      served: (_before, view) => {
        watch = new OwnerWatch(view);
      },
    };
  },
};

/** A task that can be placed has an address in each of its networks. */
function checkAttached(world: World, view: View, task: Task | undefined): void {
  if (task === undefined || task.Status.State === 'new' || isTerminal(task.Status.State)) return;
  const template = view.template(task.ServiceID, task.Internal.SpecVersion);
  if (template === undefined) return;
  const attached = new Set<string>((task.NetworksAttachments ?? []).map(({ Network }) => Network));
  const wanted = (template.Spec.Networks ?? []).map(({ Target = '' }) => Target);
  const missing = wanted.find((id) => view.get('network', id) !== undefined && !attached.has(id));
  const lacksIngress = usesIngress(template) && attached.size === new Set(wanted).size;
  if (missing !== undefined || lacksIngress)
    world.fail(
      'one-owner',
      `${placeText(view, task)} is ${task.Status.State} without an address in ${missing ?? 'ingress'}`,
    );
}
