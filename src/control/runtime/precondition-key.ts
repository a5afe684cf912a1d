import { unreachable } from '../../base/index.ts';
import type { Precondition } from '../../store/index.ts';

/** Equal for equal preconditions. */
export function preconditionKey(precondition: Precondition): string {
  switch (precondition.kind) {
    case 'revision':
      return `revision ${precondition.id} ${precondition.revision}`;
    case 'version':
      return `version ${precondition.id} ${precondition.index}`;
    case 'exists':
    case 'absent':
    case 'unused':
      return `${precondition.kind} ${precondition.id}`;
    case 'nameFree':
      return `name ${precondition.table} ${precondition.exceptId ?? ''} ${precondition.name}`;
    case 'portFree':
      return `port ${precondition.port} ${precondition.mode} ${precondition.exceptId ?? ''}`;
    default:
      return unreachable(precondition);
  }
}
