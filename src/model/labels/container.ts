import type { ContainerSpec } from '../spec/container-spec.ts';
import type { PortConfig, ServiceSpec } from '../spec/service-spec.ts';
import { checkLabels } from './check.ts';
import { findLabel, isReservedLabel, type LabelName, type Labels, type LabelValue, parseLabel } from './lookup.ts';
import { checkContainerOptions, coversPort } from './option-checks.ts';

/*
 * A stored `ruche.` container label may be one that was never validated or authorized, such as the copy of a service label.
 * It must never take effect. A container label therefore counts only if it is listed in `ContainerSpec.EnabledLabels`, which
 * no client can write.
 *
 * A client that scales or updates a service sends all its labels back. An ignored label stays ignored in that case.
 * Otherwise, an administrator would enable it unknowingly, and an unknown label would block every change.
 */

/** Returns the parsed value of a container label, or its default. This is the only safe way to read one. */
export function containerLabelValue<Name extends LabelName<'container'>>(
  container: ContainerSpec | undefined,
  name: Name,
  group?: string,
): LabelValue<Name> {
  return parseLabel(enabledLabels(container), name, group);
}

/** Returns a function that gives the host addresses of a port. An empty list stands for all addresses. */
export function publishAddressesOf(container: ContainerSpec | undefined): (port: PortConfig) => readonly string[] {
  const entries = containerLabelValue(container, 'ruche.container.publish-addresses') ?? [];
  return (port) => [...new Set(entries.filter((entry) => coversPort(entry, port)).map(({ address }) => address))];
}

/** Returns the container labels that take effect. */
export function enabledLabels(container: ContainerSpec | undefined): Labels | undefined {
  const { Labels = {}, EnabledLabels } = container ?? {};
  return EnabledLabels && Object.fromEntries(EnabledLabels.map((label) => [label, Labels[label] ?? '']));
}

/**
 * Validates the `ruche.` container labels of a spec from a client, and returns the spec with those labels enabled.
 *
 * @param stored The current spec, if the service exists. The labels that it ignores are exempt while they are unchanged.
 * @throws If a label is unknown, belongs to another scope, has an invalid value, or contradicts the spec.
 */
export function acceptContainerLabels(spec: ServiceSpec, stored?: ServiceSpec): ServiceSpec {
  const { effective } = classifyContainerLabels(spec, stored);
  checkLabels(effective, 'container');
  const EnabledLabels = Object.keys(effective).sort();
  if (EnabledLabels.length === 0) return spec;
  checkContainerOptions(spec, effective);
  const ContainerSpec = { ...spec.TaskTemplate?.ContainerSpec, EnabledLabels };
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec } };
}

/**
 * Divides the `ruche.` container labels of a spec into those that take effect if it is accepted, and those that remain
 * ignored. Copies of the service's own labels are in neither group, because stack files often repeat them harmlessly.
 *
 * @param stored The current spec, if the service exists. To examine a stored spec, pass it as both arguments.
 */
export function classifyContainerLabels(
  spec: ServiceSpec,
  stored: ServiceSpec | undefined,
): { readonly effective: Labels; readonly ignored: readonly string[] } {
  const { Labels: storedLabels = {}, EnabledLabels = [] } = stored?.TaskTemplate?.ContainerSpec ?? {};
  const wasEnabled = new Set(EnabledLabels);
  const effective: Record<string, string> = {};
  const ignored: string[] = [];
  for (const [label, value] of Object.entries(spec.TaskTemplate?.ContainerSpec?.Labels ?? {})) {
    if (!isReservedLabel(label)) continue;
    const isCopy = spec.Labels?.[label] !== undefined && findLabel(label)?.rule.scope === 'service';
    if (isCopy) continue;
    if (storedLabels[label] === value && !wasEnabled.has(label)) ignored.push(label);
    else effective[label] = value;
  }
  return { effective, ignored };
}
