import type { AgentMessage, ManagerMessage } from '../../../src/rpc/index.ts';

/** Formats a message for the trace. */
export function formatMessage(message: AgentMessage | ManagerMessage): string {
  switch (message.kind) {
    case 'assignments': {
      const { kind, fence, tasks, removedTasks } = message.assignments;
      return `assignments ${kind} ${fence.term}.${fence.index}, ${tasks.length} tasks, ${removedTasks.length} removed`;
    }
    case 'statuses': {
      const texts = message.statuses.map(({ taskId, status }) => `${shortId(taskId)} ${status.State}`);
      return `statuses ${message.batch}: ${texts.join(', ')}`;
    }
    case 'sessionEnded':
      return `sessionEnded: ${message.reason}`;
    case 'applied':
      return `applied ${message.fence.term}.${message.fence.index}`;
    default:
      return message.kind;
  }
}

/** Returns an ID prefix that is long enough to be unique within a run. */
export function shortId(id: string): string {
  return id.slice(0, 6);
}
