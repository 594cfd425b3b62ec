// Registers DESCRIBE_READERS, which every node serves. Its code is loaded at the first request.
import { LogRequest } from '../../../serve/request.ts';
import type { Handlers } from '../../../serve/service.ts';
import { DESCRIBE_READERS } from '../../../wire/operations/mirror-readers.ts';
import { Op } from '../../../wire/ops.ts';

export const READER_HANDLERS: Handlers = {
  [Op.DESCRIBE_READERS]: (service, client, id, payload) => {
    const request = new LogRequest({ service, client, id, payload }, DESCRIBE_READERS);
    if (!request.checkVersion()) return;
    if (request.placeElsewhere() === null)
      request.atReplica(async (replica) => (await import('./describe.ts')).describeHere(request, replica));
    else request.respond(import('./describe.ts').then(({ describeElsewhere }) => describeElsewhere(request)));
  },
};
