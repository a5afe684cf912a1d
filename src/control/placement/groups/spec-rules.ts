import { mergeOverlapping } from '../../../base/index.ts';
import {
  affinityRules,
  affinityTargetNames,
  nameKey,
  requiresSameNode,
  type ServiceSpec,
  serviceModeKind,
} from '../../../model/index.ts';

/**
 * Resolves the rules among the specs of one stack, whose services need not exist yet. The specs of a Compose file have a rule for each
 * shared volume, so these groups are the ones that the services form once they run.
 */
export class SpecRules {
  readonly #specs: readonly ServiceSpec[];
  readonly #byName: ReadonlyMap<string, ServiceSpec>;

  constructor(specs: readonly ServiceSpec[]) {
    this.#specs = specs;
    this.#byName = new Map(specs.map((spec) => [nameKey(spec.Name ?? ''), spec]));
  }

  /** Returns the services that the required rules of a spec name. A rule to be together counts only if it means one node. */
  targetsOf(spec: ServiceSpec, kind: 'with' | 'apart'): ServiceSpec[] {
    return affinityRules(spec)
      .filter((rule) => (kind === 'with' ? requiresSameNode(rule) : rule.kind === 'apart' && rule.isRequired))
      .flatMap((rule) =>
        affinityTargetNames(spec, rule)
          .flatMap((name) => this.#byName.get(nameKey(name)) ?? [])
          .slice(0, 1),
      );
  }

  /** Returns the group of each service that is not global. All members share one array. */
  groups(): ReadonlyMap<ServiceSpec, readonly ServiceSpec[]> {
    const canChangeNode = (spec: ServiceSpec) => !serviceModeKind(spec).startsWith('global');
    const ties = this.#specs.map((spec) => [spec, ...this.targetsOf(spec, 'with')].filter(canChangeNode));
    return mergeOverlapping(ties);
  }
}
