// The dashboard shares these types with the server.

export type { Remedy } from '../../src/commands/remedy.ts';
export type * from '../../src/contract/access.ts';
export type * from '../../src/contract/audit.ts';
export type * from '../../src/contract/cluster.ts';
export type * from '../../src/contract/cron.ts';
export type { HistoryEntry, HistoryReport } from '../../src/contract/history.ts';
export type * from '../../src/contract/images.ts';
export type * from '../../src/contract/notifications.ts';
export type { Encodable, RequestOf } from '../../src/contract/operations.ts';
export type * from '../../src/contract/protection.ts';
export type * from '../../src/contract/recovery.ts';
export type { QueryOf } from '../../src/contract/request.ts';
export type * from '../../src/contract/stack-operations.ts';
export type * from '../../src/contract/stacks.ts';
export type * from '../../src/contract/volumes.ts';
export type * from '../../src/lab/dashboard/lab-info.ts';
export type { BackupSnapshot, Config, Node, Service, ServiceSpec, Task } from '../../src/model/index.ts';
