/** Makes the tasks of previews yield to other stacks, whatever their stored specs say. See docs/design/previews.md. */
import { msToNanos } from '../duration.ts';
import { stopGraceMs } from '../service/policies.ts';
import { belongsToPreview } from '../service/preview.ts';
import type { TaskSpec } from '../spec/service-spec.ts';
import type { TaskTemplate } from '../spec/task-template.ts';
import { MAX_PREVIEW_STOP_GRACE_MS } from './preview-allowlist.ts';

const loweredSpecs = new WeakMap<TaskSpec, TaskSpec>();

/**
 * Returns the spec that decides what a task reserves, and how long it may take to stop. It is the stored one, except in a preview.
 *
 * A preview from version 0.5 can have reservations, a `pre_stop` hook and a long grace period, which the allowlist now refuses.
 * Rewriting its spec would restart it in an upgrade, and would not shorten the stop of the running task. So they are ignored instead.
 * A reserved device stays reserved, because the container has it.
 */
export function effectiveTaskSpec(template: Pick<TaskTemplate, 'Spec' | 'ServiceLabels'> | undefined): TaskSpec {
  if (template === undefined) return {};
  const { Spec, ServiceLabels } = template;
  if (!belongsToPreview({ Labels: ServiceLabels })) return Spec;
  const lowered = loweredSpecs.get(Spec) ?? withoutPriority(Spec);
  loweredSpecs.set(Spec, lowered);
  return lowered;
}

function withoutPriority({ ContainerSpec: container = {}, Resources = {}, ...spec }: TaskSpec): TaskSpec {
  const { NanoCPUs: _cpus, MemoryBytes: _memory, ...Reservations } = Resources.Reservations ?? {};
  const { 'ruche.hook.pre-stop': _hook, ...Labels } = container.Labels ?? {};
  const StopGracePeriod = msToNanos(Math.min(stopGraceMs(container), MAX_PREVIEW_STOP_GRACE_MS));
  return {
    ...spec,
    Resources: { ...Resources, Reservations },
    ContainerSpec: { ...container, Labels, StopGracePeriod },
  };
}
