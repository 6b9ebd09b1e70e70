//! Rendering tests for patients' questions and conversations.

use crossterm::event::KeyCode;
use gateway_model::fixtures::written;

use super::*;
use crate::fixtures::open_conversation;

#[test]
fn unanswered_question_is_shown_once_on_its_bed() {
    let mut state = ward();
    state.patients[0].question_since = Some(rfc3339(START.wall));
    assert_shows(&drawn(&mut state, (80, 24), after(3)), &["awaiting reply 3", "c read the question"]);
    state.patients[0].needs = vec![alarm_fixture(Condition::Question, "question not answered")];
    assert!(!drawn(&mut state, (120, 40), after(3)).contains("awaiting reply"));
}

#[test]
fn conversation_scrolls_below_the_alarm_banner() {
    for size in SIZES {
        let mut state = beds(5);
        let all = (1..=20).map(|number| written(number, None, &format!("text {number}\u{1b}[2J.")));
        open_conversation(&mut state, all.collect());
        keys(&mut state, "Come in");
        let screen = drawn(&mut state, size, START);
        assert_shows(&screen, &["Conversation with Name 1", "| text 20 [2J.", "> Come in", "Tab a accept"]);
        assert!(screen.lines().nth(1).unwrap().contains("NO HEARTBEAT"), "{screen}");
        for _ in 0..10 {
            key(&mut state, KeyCode::PageUp);
        }
        assert_shows(&drawn(&mut state, size, START), &["| text 1 [2J.", "> Come in", "End: back"]);
    }
}

#[test]
fn conversation_renders_on_tiny_screens() {
    let mut state = ward();
    open_conversation(&mut state, vec![written(1, None, &"long ".repeat(700))]);
    keys(&mut state, &"typed ".repeat(100));
    for size in [(1, 1), (3, 4), (5, 6), (12, 8)] {
        drawn(&mut state, size, START);
    }
}
