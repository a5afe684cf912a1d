import { type TaskTemplate, usesIngress } from '../../model/index.ts';
import { IdGroups } from './id-groups.ts';

/** Which templates bring their tasks into which network: by its id, and by `INGRESS` for the one of published ports. */
export const INGRESS = 'ingress';

export class TemplateUses {
  readonly #templates = new IdGroups<string>();

  of(network: string): Iterable<string> {
    return this.#templates.of(network);
  }

  replace(key: string, before: TaskTemplate | undefined, after: TaskTemplate | undefined): void {
    if (before !== undefined) for (const network of networksOf(before)) this.#templates.remove(network, key);
    if (after !== undefined) for (const network of networksOf(after)) this.#templates.add(network, key);
  }
}

function networksOf(template: TaskTemplate): ReadonlySet<string> {
  const networks = new Set(
    (template.Spec.Networks ?? []).flatMap(({ Target = '' }) => (Target === '' ? [] : [Target])),
  );
  if (usesIngress(template)) networks.add(INGRESS);
  return networks;
}
