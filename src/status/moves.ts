import type { ClusterStatus } from '../contract/index.ts';
import { type ClusterProblem, isMoveFinished, type Permissions, type VolumeMove } from '../model/index.ts';
import type { View } from '../store/index.ts';

export const subjectName = ({ Replica, Target }: VolumeMove['Spec']) => `${Replica} to ${Target.Hostname}`;

export function visibleMoves(view: View, permissions: Permissions | undefined): VolumeMove[] {
  return [...view.list('volumeMove')]
    .filter(({ Spec }) => permissions?.views(Spec.Stack) ?? true)
    .sort((a, b) => Date.parse(a.CreatedAt) - Date.parse(b.CreatedAt));
}

type Warnings = ClusterStatus['Warnings'];

/** Returns the lines for `ruche status`. The problems make the cluster degraded. */
export function moveWarnings(
  view: View,
  permissions: Permissions | undefined,
): { problems: ClusterProblem[]; notes: Warnings } {
  const problems: ClusterProblem[] = [];
  const notes: Warnings = [];
  for (const { ID, Spec, Status } of visibleMoves(view, permissions).filter((move) => !isMoveFinished(move))) {
    const what = `move ${ID} of ${subjectName(Spec)}`;
    const stack = Spec.Stack && { Stack: Spec.Stack };
    if (Status.Error === undefined) notes.push({ Message: `${what} is ${Status.Phase}`, ...stack });
    else problems.push({ Key: `move/${ID}`, Message: `${what} is repeating a step: ${Status.Error}`, ...stack });
  }
  return { problems, notes };
}
