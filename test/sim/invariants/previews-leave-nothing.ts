import { STACK_LABEL } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import type { World } from '../world/world.ts';
import type { Invariant } from './invariant.ts';

const name = 'previews-leave-nothing';

/** `convergence` checks that every expired preview is forgotten in the end. */
export const previewsLeaveNothing: Invariant = {
  name,
  description: 'the cluster forgets a preview only after it has removed its objects and deleted its volumes',
  observe: (world) => ({
    onCommit: ({ changes }, view) => {
      for (const { table, before, after } of changes) {
        if (table !== 'stack' || before?.Preview === undefined || after !== undefined) continue;
        world.count(`branch preview ${before.History.at(-1)?.User === undefined ? 'removed' : 'expired'}`);
        const [leftover] = leftoversOf(world, view, before.Spec.Name);
        if (leftover !== undefined) world.fail(name, `${before.Spec.Name} is forgotten, but ${leftover} remains`);
      }
    },
  }),
};

/** A racing deployment can create a secret at any time, so those are left to a later pass. */
function leftoversOf(world: World, view: View, stack: string): string[] {
  const services = [...view.list('service')].filter(({ Spec }) => Spec.Labels?.[STACK_LABEL] === stack);
  const records = [...view.list('volumeRecord')].filter(({ Stack }) => Stack === stack);
  const revisions = [...view.list('stackRevision')].filter(({ Spec }) => Spec.Stack === stack);
  const nodes = Array.from(view.list('node'), ({ Description }) => world.host(Description?.Hostname ?? ''));
  const volumes = nodes.flatMap((host) => [...(host?.data.volumes.keys() ?? [])]);
  return [
    ...services.map(({ Spec }) => `the service ${Spec.Name}`),
    ...records.map(({ Name }) => `the record of ${Name}`),
    ...revisions.map(({ Spec }) => `revision ${Spec.Number}`),
    ...volumes.filter((volume) => volume.startsWith(`${stack}_`)).map((volume) => `the volume ${volume}`),
  ];
}
