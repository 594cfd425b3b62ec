// The workloads of the check of remedies. Together they must cover every state module.
import type { Workload } from '../workload.ts';
import { CronWorkload } from './crons.ts';
import { FenceWorkload } from './fences.ts';
import { HttpForwardWorkload, HubForwardWorkload, KafkaForwardWorkload } from './forwards.ts';
import { JobWorkload } from './jobs.ts';
import { MirrorWorkload } from './mirrors.ts';
import { PositionWorkload } from './positions.ts';
import { ProducerWorkload } from './producers.ts';
import { ScheduleWorkload } from './schedules.ts';
import { SoftPositionWorkload } from './soft-positions.ts';
import { StandbyWorkload } from './standby.ts';
import { StepWorkload } from './steps.ts';
import { TableWorkload } from './tables.ts';
import { TopicWorkload } from './topics.ts';

export function allWorkloads(): Workload[] {
  return [
    new PositionWorkload(),
    new FenceWorkload(),
    new ProducerWorkload(),
    new TableWorkload(),
    new TopicWorkload(),
    new JobWorkload(),
    new StepWorkload(),
    new ScheduleWorkload(),
    new CronWorkload(),
    new HttpForwardWorkload(),
    new HubForwardWorkload(),
    new KafkaForwardWorkload(),
    new MirrorWorkload('mirrored-log', false),
    new MirrorWorkload('mirrored-keys', true),
    new SoftPositionWorkload(),
    new StandbyWorkload(),
  ];
}
