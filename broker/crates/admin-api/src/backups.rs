//! Backups and restores. Their bodies and answers are in an internal format, for [`Request::with_body`](crate::Request::with_body)
//! and [`Client::send`](crate::Client::send).

operations! {
    /// Finds the cut of a backup. Only for `mqtt-broker ctl backup`, in an internal format.
    cut_backup: POST "/backup" {
        answer: 200 (),
        openapi: {
            "requestBody": { "required": true, "content": { "application/octet-stream": {} } },
            "responses": { "200": { "content": { "application/octet-stream": {} } } },
        },
    }

    /// Reads a part of a backup, in the same way.
    read_backup_part: POST "/backup/parts" {
        answer: 200 (),
        openapi: {
            "requestBody": { "required": true, "content": { "application/octet-stream": {} } },
            "responses": { "200": { "content": { "application/octet-stream": {} } } },
        },
    }

    /// Takes a part of a backup in a new cluster with `awaits_restore`. Only for `mqtt-broker ctl backup restore`, in an internal format.
    restore_backup_part: POST "/restore" {
        answer: 200 (),
        openapi: {
            "requestBody": { "required": true, "content": { "application/octet-stream": {} } },
            "responses": { "200": { "content": { "application/octet-stream": {} } } },
        },
    }
}
