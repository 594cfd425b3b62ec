// The screen of a job id. It shows a delayed job, and redirects to the job's page once the job is in its log.
import type { ResolvedJobId } from '../../../wire/groups/job-locator.ts';
import { Failure, request } from '../../api.ts';
import { badge, byId, type Child, element, facts, heading, show, small } from '../../dom.ts';
import { hrefOf, linkTo, type Route, routeTo } from '../../route.ts';
import { dueTime, toolbar } from '../list.ts';
import { renderValue } from '../outcome.ts';
import { PayloadAccess } from '../previews.ts';
import type { ScheduledPage } from '../responses.ts';
import { keyAndTask, scheduledButtons } from '../schedule.ts';
import type { Loaded, Subject } from '../subject.ts';

type ScheduledRecord = ScheduledPage['records'][number];

export class JobIdScreen implements Subject {
  readonly #access = new PayloadAccess();

  async load({ job: id }: Route): Promise<Loaded | Failure> {
    const job = await request<ResolvedJobId>(`jobs/${encodeURIComponent(id!)}`);
    if (job instanceof Failure) return job;
    const { log, logUid, group, state, offset, scheduleId } = job;
    if (offset !== null) {
      const target = group === null ? routeTo(log, offset) : { log, group, open: offset };
      return { draw: () => location.replace(hrefOf(target)), failure: null };
    }
    const path = `/scheduled/${scheduleId}?logUid=${logUid}`;
    const record = state === 'pending' ? await this.#access.request<ScheduledRecord>(log, path) : null;
    return {
      draw: () => showDelayed(id!, job, record instanceof Failure ? null : record),
      failure: null,
      isDenied: record instanceof Failure && record.needsToken,
    };
  }
}

function showDelayed(id: string, job: ResolvedJobId, record: ScheduledRecord | null): void {
  const { log, group, scheduleId } = job;
  const state =
    job.state === 'pending'
      ? [badge('good', 'Scheduled'), toolbar(...scheduledButtons(log, scheduleId!))]
      : [badge('warn', 'Canceled'), small('or replaced by a later call')];
  const pairs: [string, Child][] = [
    ['ID', element('code', {}, id)],
    ['Scheduled ID', `${scheduleId}`],
    ['Queue', linkTo({ log, group: group ?? undefined, state: 'scheduled' }, log)],
  ];
  if (record !== null) {
    const [key, task] = keyAndTask(record);
    pairs.push(['Key', key!], ['Task', task!], ['Due', dueTime(record.due)]);
  }
  const payload = record?.value ? [element('h3', {}, 'Payload'), ...renderValue(record.value)] : [];
  show(
    'subject',
    element('div', { class: 'bar' }, heading('Scheduled job'), ...state),
    facts(pairs),
    ...payload,
  );
  byId('jobs').hidden = true;
}
