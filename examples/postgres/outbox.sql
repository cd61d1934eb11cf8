CREATE TABLE outbox (
    seq    bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    id     uuid NOT NULL DEFAULT gen_random_uuid(),
    stream text NOT NULL,
    type   text NOT NULL,
    data   jsonb NOT NULL
);
