import { hasUnconfirmedDump, type InheritedAccess, portsOnAllAddresses, STACK_LABEL } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

/** Lists what the cluster has today that the defaults of `LEVEL_0_7` would take away. A stack in the trash counts, because it can return. */
export function findInheritedAccess(view: View): InheritedAccess {
  const specs = Array.from(view.list('service'), ({ Spec }) => Spec);
  const stacks = [
    ...specs.map(({ Labels }) => Labels?.[STACK_LABEL] ?? ''),
    ...Array.from(view.list('stack'), ({ Spec }) => Spec.Name),
    ...[...view.list('trashedObject')].flatMap(({ Spec }) => Spec.Stack ?? []),
  ];
  const publishing = specs.filter((spec) => portsOnAllAddresses(spec).length > 0);
  const dumping = [...view.list('service')].filter(({ Spec }) => hasUnconfirmedDump(Spec));
  return {
    ...(dumping.length > 0 && { DumpServices: dumping.map(({ ID }) => ID).sort() }),
    MetadataStacks: [...new Set(stacks)].sort(),
    Ipv6Services: publishing.flatMap(({ Name }) => Name ?? []).sort(),
  };
}
