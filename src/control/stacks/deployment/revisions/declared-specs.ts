/** A revision can contain manual changes. Its declared specs are what its stored Compose files gave without them. */
import {
  isEquivalentSpec,
  type RevisionContent,
  type RevisionService,
  type ServiceSpec,
} from '../../../../model/index.ts';
import { nameOfSpec } from './lookup.ts';

const specsByName = (content: RevisionContent | undefined) =>
  new Map(content?.Services.map(({ Spec }) => [nameOfSpec(Spec), Spec]));

/** Returns the declared specs by the name of the service. They include the services that were removed manually. */
export function declaredSpecs(content: RevisionContent | undefined): Map<string, ServiceSpec> {
  return new Map([...specsByName(content), ...Object.entries(content?.Inputs?.DeclaredSpecs ?? {})]);
}

/** Returns the services of a revision by name, with their declared specs. */
export function declaredServices(content: RevisionContent): Map<string, RevisionService> {
  const services = new Map(content.Services.map((service) => [nameOfSpec(service.Spec), service]));
  for (const [name, Spec] of Object.entries(content.Inputs?.DeclaredSpecs ?? {}))
    services.set(name, { DependsOn: [], ...services.get(name), Spec });
  return services;
}

/** Records those of the declared specs that the services of a revision do not have. */
export function withDeclaredSpecs(
  content: RevisionContent,
  declared: Iterable<readonly [string, ServiceSpec]>,
): RevisionContent {
  if (content.Inputs === undefined || content.Checkout?.Project === undefined) return content;
  const specs = specsByName(content);
  const differing = [...declared].filter(([name, spec]) => {
    const actual = specs.get(name);
    return actual === undefined || !isEquivalentSpec(actual, spec);
  });
  const { DeclaredSpecs: _earlier, ...inputs } = content.Inputs;
  const Inputs = differing.length === 0 ? inputs : { ...inputs, DeclaredSpecs: Object.fromEntries(differing) };
  return { ...content, Inputs };
}
