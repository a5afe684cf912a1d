import type { Project } from '../load/project.ts';
import type { ProjectInputs } from './project-inputs.ts';

/** Records the key `rehearse` of `x-ruche`, and notes if the files no longer have it. No spec shows this protection. */
export function compareRehearsal(inputs: ProjectInputs, { model }: Project): void {
  const rehearses = model['x-ruche']?.rehearse;
  if (rehearses === undefined && inputs.origin.Rehearses && !inputs.isPreview)
    inputs.omissions.set(
      'protection:rehearse',
      'releases would no longer be rehearsed, although x-ruche does not say "rehearse: false"',
    );
  inputs.origin = { ...inputs.origin, Rehearses: rehearses === true };
}
