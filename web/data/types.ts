// The dashboard shares these types with the server.
export type * from '../../src/api/access/schemas.ts';
export type * from '../../src/api/audit/schemas.ts';
export type { HistoryEntry, HistoryReport } from '../../src/api/history/schemas.ts';
export type * from '../../src/api/notifications/schemas.ts';
export type * from '../../src/api/stacks/schemas.ts';
export type * from '../../src/api/v1/cron-schemas.ts';
export type * from '../../src/api/v1/image-schemas.ts';
export type * from '../../src/api/v1/schemas.ts';
export type * from '../../src/api/volumes/schemas.ts';
export type * from '../../src/lab/dashboard/lab-info.ts';
export type { Config, Node, Service, ServiceSpec, Task } from '../../src/model/index.ts';
